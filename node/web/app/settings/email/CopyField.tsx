import { t } from "@/i18n";
import { CopyButton } from "@/ui";
import styles from "./Mailboxes.module.css";

/** A value to paste into another system. `name` identifies it in the button's label. */
export function CopyField({ name, value }: { name: string; value: string }) {
  return (
    <div className={styles.copy}>
      <code>{value}</code>
      <CopyButton text={value} label={t("mailboxes.copy", { name })} />
    </div>
  );
}
