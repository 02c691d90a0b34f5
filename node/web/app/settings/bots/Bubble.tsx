import type { ReactNode } from "react";
import styles from "./Bubble.module.css";

export type Sender = "customer" | "business" | "system";

/** A message as the customer sees it. */
export function Bubble({ from, children }: { from: Sender; children: ReactNode }) {
  return (
    <div data-from={from} className={styles.bubble}>
      {children}
    </div>
  );
}
