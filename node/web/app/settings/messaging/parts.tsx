import { FieldGroup } from "@/forms";
import { t } from "@/i18n";
import { CopyField } from "../email/CopyField";
import styles from "../email/Mailboxes.module.css";
import { StepList } from "../email/Steps";
import own from "./Messaging.module.css";
import type { Service } from "./queries";

const STEPS = ["credentials", "webhook", "test"] as const;

/** The progress through the setup of an account. A service that keeps a connection has no webhook. */
export function Steps({ service, current }: { service: Service; current: (typeof STEPS)[number] }) {
  const steps = STEPS.filter((step) => step !== "webhook" || !service.capabilities.uses_connection);
  return <StepList labels={steps.map((step) => t(`messaging.step.${step}`))} current={steps.indexOf(current)} />;
}

/** Numbered steps, one for each line of `text`. */
export function Instructions({ text }: { text?: string }) {
  return (
    text && (
      <ol className={styles.instructions}>
        {text.split("\n").map((line) => (
          <li key={line}>{line}</li>
        ))}
      </ol>
    )
  );
}

/** A labeled value to paste into the service's console. */
export function CopyValue({ label, value, description }: { label: string; value: string; description?: string }) {
  return (
    <FieldGroup label={label} description={description}>
      <div className={own.value}>
        <CopyField name={label} value={value} />
      </div>
    </FieldGroup>
  );
}
