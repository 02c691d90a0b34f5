import { Check } from "lucide-react";
import type { ControlProps } from "@/forms";
import { FieldGroup } from "@/forms";
import { t } from "@/i18n";
import { TextField } from "@/ui";
import styles from "./Widgets.module.css";

/** The first is the widget's default. */
const PRESETS = [
  ["blue", "#3e63dd"],
  ["violet", "#6e56cf"],
  ["pink", "#c2298a"],
  ["orange", "#c24a00"],
  ["green", "#1f7a55"],
  ["gray", "#4b5563"],
] as const;

export const isColor = (text: string) => /^#[0-9a-f]{6}$/i.test(text);

/** Presets, a color picker and a hex code. `fallback` is the color that applies while the field is empty. */
export function ColorField({ fallback, ...props }: ControlProps<string> & { fallback?: string | null }) {
  const { value, onChange, isDisabled } = props;
  const current = [value, fallback].find((color) => color && isColor(color))?.toLowerCase() ?? PRESETS[0][1];
  return (
    <FieldGroup {...props}>
      <fieldset aria-label={props.label} className={styles.colors}>
        {PRESETS.map(([name, color]) => (
          <button
            key={name}
            type="button"
            aria-label={t(`widgets.color.${name}`)}
            aria-pressed={color === current}
            disabled={isDisabled}
            className={styles.swatch}
            style={{ background: color }}
            onClick={() => onChange(color)}
          >
            {color === current && <Check />}
          </button>
        ))}
        <input
          type="color"
          aria-label={t("widgets.color.custom")}
          disabled={isDisabled}
          className={styles.picker}
          value={current}
          onChange={({ target }) => onChange(target.value)}
        />
        <TextField
          aria-label={t("widgets.color.hex")}
          placeholder={current}
          isDisabled={isDisabled}
          className={styles.hex}
          value={value ?? ""}
          onChange={(text) => onChange(text ? text.trim().replace(/^#?/, "#") : undefined)}
        />
      </fieldset>
    </FieldGroup>
  );
}
