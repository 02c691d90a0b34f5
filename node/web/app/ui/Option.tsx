import { Check } from "lucide-react";
import type { ReactNode } from "react";
import { ListBoxItem, Text } from "react-aria-components";
import styles from "./List.module.css";

/** A choice in a `Select` or `Picker`. */
export interface OptionItem<Id extends string | number = string> {
  id: Id;
  label: string;
  description?: string;
  /** An icon or avatar before the label. */
  leading?: ReactNode;
  trailing?: ReactNode;
  isDisabled?: boolean;
}

export function Option({ id, label, description, leading, trailing, isDisabled }: OptionItem<string | number>) {
  return (
    <ListBoxItem id={id} textValue={label} isDisabled={isDisabled} className={styles.item}>
      {({ isSelected }) => (
        <>
          {leading}
          <span className={styles.text}>
            <Text slot="label" className="truncate">
              {label}
            </Text>
            {description && (
              <Text slot="description" className={styles.detail}>
                {description}
              </Text>
            )}
          </span>
          {trailing != null && <span className={styles.detail}>{trailing}</span>}
          {isSelected && <Check className={styles.check} />}
        </>
      )}
    </ListBoxItem>
  );
}
