import { Check } from "lucide-react";
import { t } from "@/i18n";
import styles from "./Mailboxes.module.css";

const STEPS = ["address", "provider", "connection", "test", "dns"] as const;

/** The progress through the setup of a mailbox. */
export function Steps({ current }: { current: (typeof STEPS)[number] }) {
  return (
    <ol className={styles.steps} aria-label={t("mailboxes.steps")}>
      {STEPS.map((step, index) => (
        <li key={step} aria-current={step === current ? "step" : undefined}>
          <span>{index < STEPS.indexOf(current) ? <Check size={14} /> : index + 1}</span>
          <span>{t(`mailboxes.step.${step}`)}</span>
        </li>
      ))}
    </ol>
  );
}
