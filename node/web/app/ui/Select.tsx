import clsx from "clsx";
import { ChevronDown } from "lucide-react";
import * as Aria from "react-aria-components";
import { FieldLayout, type FieldProps, invalidProps } from "./Field";
import styles from "./Field.module.css";
import list from "./List.module.css";
import { Option, type OptionItem } from "./Option";
import { PopoverSurface } from "./Popover";
import type { Styled } from "./types";

interface SelectProps<Id extends string | number>
  extends Styled<Omit<Aria.SelectProps<object>, "value" | "onChange" | "children">>,
    FieldProps {
  items: readonly OptionItem<Id>[];
  value: Id | null | undefined;
  onChange: (id: NoInfer<Id>) => void;
  /** `ghost` has no border, for editing a property in place. */
  variant?: "ghost";
}

/** A choice of one among a few items. Use `Picker` for long lists. */
export function Select<Id extends string | number = string>({
  items,
  value,
  onChange,
  label,
  description,
  errorMessage,
  size = "md",
  variant,
  className,
  ...props
}: SelectProps<Id>) {
  const current = items.find((item) => item.id === value);
  return (
    <Aria.Select
      {...invalidProps(errorMessage)}
      {...props}
      value={value ?? null}
      onChange={(key) => {
        const chosen = items.find((item) => item.id === key);
        if (chosen) onChange(chosen.id);
      }}
      className={clsx(styles.field, styles[size], className)}
    >
      <FieldLayout label={label} description={description} errorMessage={errorMessage}>
        <Aria.Button className={clsx(styles.input, styles.select, variant && styles.ghost)}>
          {current?.leading}
          <Aria.SelectValue className={clsx("truncate", styles.value)}>
            {({ defaultChildren }) => current?.label ?? defaultChildren}
          </Aria.SelectValue>
          <ChevronDown size={14} className={styles.chevron} />
        </Aria.Button>
      </FieldLayout>
      <PopoverSurface>
        <Aria.ListBox className={list.list}>
          {items.map((item) => (
            <Option key={item.id} {...item} />
          ))}
        </Aria.ListBox>
      </PopoverSurface>
    </Aria.Select>
  );
}
