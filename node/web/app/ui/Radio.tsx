import clsx from "clsx";
import * as Aria from "react-aria-components";
import { type ChoiceProps, Description } from "./Choice";
import styles from "./Choice.module.css";
import field from "./Field.module.css";

export function RadioGroup({
  label,
  description,
  className,
  children,
  ...props
}: ChoiceProps<Aria.RadioGroupProps> & { label?: string }) {
  return (
    <Aria.RadioGroup {...props} className={clsx(field.field, className)}>
      {label && <Aria.Label className={field.label}>{label}</Aria.Label>}
      <div className={styles.radios}>{children}</div>
      {description && (
        <Aria.Text slot="description" className={field.description}>
          {description}
        </Aria.Text>
      )}
      <Aria.FieldError className={field.error} />
    </Aria.RadioGroup>
  );
}

export function Radio({ children, description, ...props }: ChoiceProps<Aria.RadioFieldProps>) {
  return (
    <Aria.RadioField {...props}>
      <Aria.RadioButton className={styles.choice}>
        <span className={clsx(styles.mark, styles.radio)} />
        {children}
      </Aria.RadioButton>
      <Description>{description}</Description>
    </Aria.RadioField>
  );
}
