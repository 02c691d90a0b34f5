import { Code, X } from "lucide-react";
import { useState } from "react";
import { type ControlProps, FieldGroup, isEqual, type Scope } from "@/forms";
import { t } from "@/i18n";
import { IconButton, TextField, ToggleIconButton } from "@/ui";
import { parseText, textExpression } from "../flow/expressions";
import { AddButton } from "./fields";
import styles from "./Inspector.module.css";

/** A simpler way to write a common kind of expression. */
export interface Notation {
  toCode: (text: string) => string;
  parse: (code: string) => string | undefined;
}

const TEXT: Notation = { toCode: textExpression, parse: parseText };

/** Edits an expression in a simple notation, or as CEL if it is beyond that notation or the user asks for it. */
export function ExpressionField(props: ControlProps<string, string> & { notation?: Notation; multiline?: boolean }) {
  const { label, isLabelHidden, value, onChange, notation = TEXT, ...rest } = props;
  const code = value ?? "";
  const [typed, setTyped] = useState("");
  const [wantsCode, setWantsCode] = useState(false);
  // Parsing normalizes spaces, which would move the caret.
  const text = notation.toCode(typed) === code ? typed : code ? notation.parse(code) : "";
  const isCode = wantsCode || text === undefined;
  function change(input: string) {
    setWantsCode(isCode);
    setTyped(input);
    onChange(isCode ? input : notation.toCode(input.replaceAll("\n", "")));
  }
  return (
    <TextField
      {...rest}
      {...(isLabelHidden ? { "aria-label": label } : { label })}
      className={isCode ? styles.code : undefined}
      action={
        <ToggleIconButton
          size="sm"
          icon={Code}
          label={t("bots.expression")}
          isDisabled={text === undefined}
          isSelected={isCode}
          onChange={setWantsCode}
        />
      }
      value={isCode ? code : text}
      onChange={change}
    />
  );
}

type Expressions = Record<string, string>;

interface ExpressionMapProps {
  label: string;
  addLabel: string;
  valueLabel?: string;
  description?: string;
  notation?: Notation;
  form: Pick<Scope<Expressions | undefined>, "value" | "errors" | "canEdit"> & { set: (value: Expressions) => void };
}

/** Edits named expressions, such as variables or headers. */
export function ExpressionMap({
  label,
  addLabel,
  valueLabel = t("bots.value"),
  description,
  notation = TEXT,
  form,
}: ExpressionMapProps) {
  // A map cannot hold two rows with the same name, which happens while one of them is being typed.
  const [typed, setTyped] = useState<[string, string][]>([]);
  const rows = isEqual(Object.fromEntries(typed), form.value) ? typed : Object.entries(form.value ?? {});
  function change(next: [string, string][]) {
    setTyped(next);
    form.set(Object.fromEntries(next));
  }
  return (
    <FieldGroup label={label} description={description}>
      {rows.map(([name, code], index) => {
        const isShadowed = rows.findLastIndex(([other]) => other === name) > index;
        const error = isShadowed
          ? t("settings.nameTaken")
          : form.errors.find(({ pointer }) => pointer === `/${name}`)?.detail;
        const title = `${label} ${index + 1}`;
        return (
          <fieldset key={title} aria-label={title} className={styles.item}>
            <div className={styles.row}>
              <FieldGroup label={title} isLabelHidden errorMessage={error}>
                <TextField
                  aria-label={t("common.name")}
                  placeholder={t("common.name")}
                  isReadOnly={!form.canEdit}
                  value={name}
                  onChange={(next) => change(rows.with(index, [next, code]))}
                />
                <ExpressionField
                  label={valueLabel}
                  isLabelHidden
                  placeholder={valueLabel}
                  notation={notation}
                  isDisabled={!form.canEdit}
                  value={code}
                  onChange={(next) => change(rows.with(index, [name, next]))}
                />
              </FieldGroup>
              {form.canEdit && (
                <IconButton icon={X} label={t("common.remove")} onPress={() => change(rows.toSpliced(index, 1))} />
              )}
            </div>
          </fieldset>
        );
      })}
      {form.canEdit && <AddButton label={addLabel} onPress={() => change([...rows, ["", notation.toCode("")]])} />}
    </FieldGroup>
  );
}
