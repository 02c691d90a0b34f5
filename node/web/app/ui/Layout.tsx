import clsx from "clsx";
import { ChevronDown } from "lucide-react";
import { type ReactNode, useId, useState } from "react";
import styles from "./Layout.module.css";

interface BoxProps {
  className?: string;
  children?: ReactNode;
}

/** The bar at the top of a page, with its `h1`. The children are the page's actions. */
export function PageHeader({
  title,
  start,
  meta,
  className,
  children,
}: BoxProps & { title: ReactNode; start?: ReactNode; meta?: ReactNode }) {
  return (
    <div className={clsx(styles.pageHeader, className)}>
      {start}
      <h1 className="truncate">{title}</h1>
      {meta != null && <span className={styles.muted}>{meta}</span>}
      <div className={styles.actions}>{children}</div>
    </div>
  );
}

/** A titled block of a side panel. Collapsed content is not mounted, so it loads no data. */
export function Section({
  title,
  action,
  collapsible,
  defaultExpanded = true,
  className,
  children,
}: BoxProps & { title: string; action?: ReactNode; collapsible?: boolean; defaultExpanded?: boolean }) {
  const [isExpanded, setExpanded] = useState(defaultExpanded);
  return (
    <section aria-label={title} className={clsx(styles.section, className)}>
      <div className={styles.sectionHeader}>
        <h2>
          {collapsible ? (
            <button
              type="button"
              className={styles.toggle}
              aria-expanded={isExpanded}
              onClick={() => setExpanded(!isExpanded)}
            >
              {title}
              <ChevronDown size={14} />
            </button>
          ) : (
            title
          )}
        </h2>
        {action}
      </div>
      {(isExpanded || !collapsible) && <div className={styles.sectionBody}>{children}</div>}
    </section>
  );
}

/** A bordered block of a page. */
export function Card({
  title,
  description,
  action,
  className,
  children,
}: BoxProps & { title?: ReactNode; description?: ReactNode; action?: ReactNode }) {
  const id = useId();
  return (
    <section aria-labelledby={title ? id : undefined} className={clsx(styles.card, className)}>
      {title && (
        <div className={styles.cardHeader}>
          <div className={styles.cardTitle}>
            <h2 id={id}>{title}</h2>
            {description && <p className={styles.muted}>{description}</p>}
          </div>
          {action}
        </div>
      )}
      {children}
    </section>
  );
}

/** A list of `Property` rows, with labels in one column and values in another. */
export function Properties({ className, children }: BoxProps) {
  return <dl className={clsx(styles.properties, className)}>{children}</dl>;
}

export function Property({ label, className, children }: BoxProps & { label: ReactNode }) {
  return (
    <div className={clsx(styles.property, className)}>
      <dt>{label}</dt>
      <dd>{children}</dd>
    </div>
  );
}

/** A scrolling table with a sticky header. The children are native `thead` and `tbody` elements. */
export function Table({ label, className, children }: BoxProps & { label: string }) {
  return (
    // biome-ignore lint/a11y/noNoninteractiveTabindex: Safari scrolls by keyboard only what can be focused.
    <div tabIndex={0} className={clsx(styles.scroller, className)}>
      <table aria-label={label} className={styles.table}>
        {children}
      </table>
    </div>
  );
}
