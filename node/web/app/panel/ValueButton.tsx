import clsx from "clsx";
import { ChevronDown } from "lucide-react";
import type { ReactNode } from "react";
import { Button } from "react-aria-components";
import { t } from "@/i18n";
import styles from "./Panel.module.css";

/** The ID of the picker item that clears a property. */
export const NO_VALUE = "picker:none";

interface ValueButtonProps {
  label: string;
  value?: string | null;
  placeholder?: string;
  leading?: ReactNode;
  isDisabled: boolean;
}

/** A property's value that opens a picker. While disabled, it looks like plain text. */
export function ValueButton({ label, value, placeholder = t("common.none"), leading, isDisabled }: ValueButtonProps) {
  const text = value || placeholder;
  return (
    <Button
      className={styles.value}
      isDisabled={isDisabled}
      aria-label={t("inbox.filter.chip", { label, value: text })}
    >
      {leading && <span className={styles.leading}>{leading}</span>}
      <span className={clsx("truncate", !value && styles.muted)}>{text}</span>
      {!isDisabled && <ChevronDown size={14} className={styles.chevron} />}
    </Button>
  );
}
