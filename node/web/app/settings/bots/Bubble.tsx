import styles from "./TestChat.module.css";

export type Sender = "customer" | "business" | "system";

/** A message as the customer sees it. */
export function Bubble({ from, children }: { from: Sender; children: string }) {
  return (
    <p data-from={from} className={styles.bubble}>
      {children}
    </p>
  );
}
