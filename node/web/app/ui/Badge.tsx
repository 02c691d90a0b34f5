import clsx from "clsx";
import { type LucideIcon, X } from "lucide-react";
import type { ReactNode } from "react";
import { Button } from "react-aria-components";
import { t } from "@/i18n";
import styles from "./Badge.module.css";
import { colorsFor } from "./color";
import type { Tone } from "./types";

/** A short state or count. */
export function Badge({
  tone = "neutral",
  icon: Icon,
  className,
  children,
}: {
  tone?: Tone;
  icon?: LucideIcon;
  className?: string;
  children: ReactNode;
}) {
  return (
    <span data-tone={tone} className={clsx(styles.badge, className)}>
      {Icon && <Icon size={12} />}
      {children}
    </span>
  );
}

/** A label that a user attached, colored by its text, with a remove button if `onRemove` is given. */
export function Tag({
  children,
  isPlain,
  onRemove,
  className,
}: {
  children: string;
  /** Gray, for a value that is not a category. */
  isPlain?: boolean;
  onRemove?: () => void;
  className?: string;
}) {
  return (
    <span className={clsx(styles.tag, className)} style={colorsFor(isPlain ? null : children)}>
      <span className="truncate">{children}</span>
      {onRemove && (
        <Button
          slot={null}
          className={styles.remove}
          aria-label={t("ui.remove", { name: children })}
          onPress={onRemove}
        >
          <X size={12} />
        </Button>
      )}
    </span>
  );
}
