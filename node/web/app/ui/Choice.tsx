import clsx from "clsx";
import { Check, Minus } from "lucide-react";
import type { ReactNode } from "react";
import * as Aria from "react-aria-components";
import styles from "./Choice.module.css";
import type { Styled } from "./types";

export type ChoiceProps<Props> = Styled<Omit<Props, "children">> & { children?: ReactNode; description?: ReactNode };

export function Description({ children }: { children: ReactNode }) {
  return children ? (
    <Aria.Text slot="description" className={styles.description}>
      {children}
    </Aria.Text>
  ) : null;
}

export function Checkbox({ children, description, ...props }: ChoiceProps<Aria.CheckboxFieldProps>) {
  return (
    <Aria.CheckboxField {...props}>
      <Aria.CheckboxButton className={styles.choice}>
        {({ isSelected, isIndeterminate }) => (
          <>
            <span className={styles.mark}>
              {isIndeterminate ? <Minus size={12} /> : isSelected && <Check size={12} />}
            </span>
            {children}
          </>
        )}
      </Aria.CheckboxButton>
      <Description>{description}</Description>
    </Aria.CheckboxField>
  );
}

/** A setting that takes effect at once. Use `Checkbox` in a form that is submitted. */
export function Switch({ children, description, className, ...props }: ChoiceProps<Aria.SwitchFieldProps>) {
  return (
    <Aria.SwitchField {...props} className={clsx(styles.switchField, className)}>
      <Aria.SwitchButton className={styles.choice}>
        <span className={clsx(styles.mark, styles.switch)} />
        {children}
      </Aria.SwitchButton>
      <Description>{description}</Description>
    </Aria.SwitchField>
  );
}
