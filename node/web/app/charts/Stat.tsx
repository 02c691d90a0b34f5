import clsx from "clsx";
import { ArrowDown, ArrowUp, Info } from "lucide-react";
import type { ReactNode } from "react";
import { Link } from "react-aria-components";
import { t } from "@/i18n";
import { DialogTrigger, IconButton, Popover, type Tone } from "@/ui";
import styles from "./Stat.module.css";

/** A grid of `Stat` tiles, with two columns on a phone. Set `--columns` to change the default of four. */
export function Stats({ className, children }: { className?: string; children: ReactNode }) {
  return <div className={clsx(styles.stats, className)}>{children}</div>;
}

interface StatProps {
  label: string;
  /** The formatted value. A missing value shows as a dash. */
  value: ReactNode;
  /** Explains the metric in a popover. */
  definition?: ReactNode;
  /** The change from an earlier period. `text` must have a sign. Omit `isGood` if neither direction is better. */
  change?: { text: string; direction?: "up" | "down"; isGood?: boolean };
  /** A line below the value. */
  detail?: ReactNode;
  tone?: Tone;
  /** Makes the value a link. */
  href?: string;
  /** Makes the value a button. */
  onPress?: () => void;
  /** Makes the rest of the tile a toggle, for example to choose the metric of a chart. */
  onSelect?: () => void;
  isSelected?: boolean;
}

/** A tile with one metric. It is a group that is named by its label. */
export function Stat({
  label,
  value,
  definition,
  change,
  detail,
  tone,
  href,
  onPress,
  onSelect,
  isSelected,
}: StatProps) {
  const Arrow = change?.direction && { up: ArrowUp, down: ArrowDown }[change.direction];
  const changeTone = change?.isGood === undefined ? "neutral" : change.isGood ? "success" : "danger";
  return (
    // biome-ignore lint/a11y/useSemanticElements: a fieldset groups form controls.
    <div role="group" aria-label={label} className={styles.stat} data-selected={isSelected || undefined}>
      <div className={styles.label}>
        {onSelect ? (
          <button type="button" className={styles.select} aria-pressed={isSelected ?? false} onClick={onSelect}>
            {label}
          </button>
        ) : (
          label
        )}
        {definition && (
          <DialogTrigger>
            <IconButton icon={Info} size="sm" className={styles.info} label={t("ui.definitionOf", { label })} />
            <Popover label={label} padded>
              <div className={styles.definition}>{definition}</div>
            </Popover>
          </DialogTrigger>
        )}
      </div>
      <div className={styles.reading}>
        <strong className={styles.value} data-tone={tone}>
          {value == null ? (
            "–"
          ) : href ? (
            <Link href={href}>{value}</Link>
          ) : onPress ? (
            <button type="button" onClick={onPress}>
              {value}
            </button>
          ) : (
            value
          )}
        </strong>
        {change && (
          <span className={styles.change} data-tone={changeTone}>
            {Arrow && <Arrow size={12} />}
            {change.text}
          </span>
        )}
      </div>
      {detail && <div className={styles.detail}>{detail}</div>}
    </div>
  );
}
