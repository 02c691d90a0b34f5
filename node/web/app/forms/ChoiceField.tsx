import clsx from "clsx";
import { ChevronDown } from "lucide-react";
import { useId } from "react";
import { Button } from "react-aria-components";
import { t } from "@/i18n";
import { Picker, type PickerItem, Tag } from "@/ui";
import field from "@/ui/Field.module.css";
import styles from "./Fields.module.css";
import { type ControlProps, FieldGroup } from "./fields";

export type OneProps = ControlProps<string> & { isOptional?: boolean };
export type ManyProps = ControlProps<readonly string[], string[]>;

interface Choices {
  items: readonly PickerItem[];
  /** Also accepts text that is not among the items. */
  allowsCustom?: boolean;
}

const NONE = "choice:none";

function PickerField(props: ControlProps<readonly string[], string> & Choices & { multiple?: boolean }) {
  const { label, items, onChange, multiple, placeholder } = props;
  const id = useId();
  const selected = props.value ?? [];
  // A value that is no longer offered stays visible, so that it can be removed.
  const chosen = selected.map((id) => items.find((item) => item.id === id) ?? { id, label: id });
  return (
    <FieldGroup {...props}>
      <Picker
        label={label}
        items={[...new Set([...items, ...chosen])]}
        selected={selected}
        multiple={multiple}
        onSelect={onChange}
        onCreate={props.allowsCustom ? onChange : undefined}
      >
        <Button
          aria-label={label}
          aria-describedby={id}
          isDisabled={props.isDisabled}
          className={clsx(field.input, field.select, styles.trigger)}
        >
          <span id={id} data-placeholder={chosen.length ? undefined : ""} className={clsx(field.value, styles.chosen)}>
            {!chosen.length && (placeholder ?? t("settings.select"))}
            {multiple
              ? chosen.map((item) => (
                  <Tag key={item.id} isPlain>
                    {item.label}
                  </Tag>
                ))
              : chosen[0]?.label}
          </span>
          <ChevronDown size={14} className={field.chevron} />
        </Button>
      </Picker>
    </FieldGroup>
  );
}

/** A searchable choice of one item. If it `isOptional`, the placeholder names the empty choice. */
export function ChoiceField({ items, value, onChange, isOptional, ...props }: OneProps & Choices) {
  const placeholder = props.placeholder ?? t(isOptional ? "common.none" : "settings.select");
  return (
    <PickerField
      {...props}
      placeholder={placeholder}
      items={isOptional ? [{ id: NONE, label: placeholder }, ...items] : items}
      value={value ? [value] : []}
      onChange={(id) => onChange(id === NONE ? undefined : id)}
    />
  );
}

/** A searchable choice of several items, kept in the order in which they were chosen. */
export function ChoicesField(props: ManyProps & Choices) {
  const ids = props.value ?? [];
  const toggle = (id: string) => props.onChange(ids.includes(id) ? ids.filter((other) => other !== id) : [...ids, id]);
  return <PickerField {...props} multiple onChange={toggle} />;
}
