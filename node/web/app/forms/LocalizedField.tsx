import clsx from "clsx";
import { Languages } from "lucide-react";
import { useState } from "react";
import { language, locale, t } from "@/i18n";
import { Button, Picker, TextField } from "@/ui";
import styles from "./Fields.module.css";
import { type ControlProps, FieldGroup } from "./fields";

type Texts = Record<string, string>;

export const COMMON_LANGUAGES = "en ja de fr es it pt nl pl sv tr uk ru ar hi id th vi ko zh".split(" ");
const names = new Intl.DisplayNames(locale, { type: "language" });

/** Returns the name of a BCP 47 language, or the code itself if it is malformed. */
export function languageName(code: string): string {
  try {
    return names.of(code) ?? code;
  } catch {
    return code;
  }
}

/** Returns the text in the user's language, or else in any other. */
export const localized = (texts: Texts | undefined) => texts?.[language] ?? Object.values(texts ?? {})[0] ?? "";

/** Edits a text by language code. Clearing a translation removes it. */
export function LocalizedField(
  props: ControlProps<Texts, Texts> & { multiline?: boolean; rows?: number; languages?: string[] },
) {
  const { label, onChange, isDisabled, languages = COMMON_LANGUAGES } = props;
  const texts = props.value ?? {};
  const stored = Object.keys(texts);
  const [opened, setOpened] = useState(stored.length ? stored : [language]);
  const codes = [...new Set([...opened, ...stored])];
  const add = (code: string) => setOpened([...codes, code]);
  const action = !isDisabled && (
    <Picker
      label={t("settings.translate")}
      items={languages.filter((id) => !codes.includes(id)).map((id) => ({ id, label: languageName(id) }))}
      onSelect={add}
      onCreate={add}
    >
      <Button variant="ghost" size="sm" icon={Languages}>
        {t("settings.translate")}
      </Button>
    </Picker>
  );
  const isPlain = codes.join() === language;
  return (
    <FieldGroup {...props} action={action}>
      {codes.map((code) => (
        <div key={code} className={styles.inline}>
          {!isPlain && <span className={clsx("truncate", styles.language)}>{languageName(code)}</span>}
          <TextField
            aria-label={isPlain ? label : `${label} (${languageName(code)})`}
            multiline={props.multiline}
            rows={props.rows}
            placeholder={props.placeholder}
            isReadOnly={isDisabled}
            className={styles.grow}
            value={texts[code] ?? ""}
            onChange={(text) => {
              const { [code]: _, ...others } = texts;
              onChange(text ? { ...texts, [code]: text } : others);
            }}
          />
        </div>
      ))}
    </FieldGroup>
  );
}
