import clsx from "clsx";
import type { ReactNode } from "react";
import styles from "./Panel.module.css";

interface PanelProps {
  title: string;
  meta?: ReactNode;
  action?: ReactNode;
  className?: string;
  children: ReactNode;
}

/** A card whose content, usually a `Table`, reaches its edges. Cells with `data-numeric` align to the end. */
export function Panel({ title, meta, action, className, children }: PanelProps) {
  return (
    <section aria-label={title} className={clsx(styles.panel, className)}>
      <div className={styles.header}>
        <h2>{title}</h2>
        <span className={styles.meta}>{meta}</span>
        {action}
      </div>
      {children}
    </section>
  );
}
