import { Link } from "@tanstack/react-router";
import { useAdministrators, useCanOnContacts } from "@/data";
import { t } from "@/i18n";
import { Button } from "@/ui";
import { contactDetail, contactName } from "./display";
import styles from "./Profile.module.css";
import { type BESIDE_CONVERSATION, type Contact, useDuplicates } from "./queries";

interface DuplicatesProps {
  contact: Contact;
  caching?: typeof BESIDE_CONVERSATION;
  onMerge: (other: Contact) => void;
}

/** The other contacts with the same address. Renders nothing if there are none. */
export function Duplicates({ contact, caching, onMerge }: DuplicatesProps) {
  const duplicates = useDuplicates(contact, caching);
  const canMerge = useCanOnContacts("contacts:merge");
  const names = useAdministrators();
  if (duplicates.length === 0) return null;
  const title = t("contacts.duplicates", { count: duplicates.length });
  return (
    <section aria-label={title} className={styles.duplicates}>
      <strong>{title}</strong>
      {duplicates.map((other) => (
        <div key={other.customer} className={styles.heading}>
          <div className={styles.grow}>
            <Link to="/contacts/$id" params={{ id: other.customer }}>
              {contactName(other)}
            </Link>
            <p className={styles.hint}>{contactDetail(other)}</p>
          </div>
          {canMerge && (
            <Button size="sm" onPress={() => onMerge(other)}>
              {t("contacts.merge.review")}
            </Button>
          )}
        </div>
      ))}
      {!canMerge && <p className={styles.hint}>{t("contacts.askSupervisor", { names })}</p>}
    </section>
  );
}
