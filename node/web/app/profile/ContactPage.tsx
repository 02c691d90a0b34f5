import { useParams } from "@tanstack/react-router";
import { useState } from "react";
import { showError, withUndo } from "@/contacts/actions";
import { ContactHeading } from "@/contacts/ContactHeading";
import { Duplicates } from "@/contacts/Duplicates";
import { contactName, fallbackName, isExternalId } from "@/contacts/display";
import { MergeDialog } from "@/contacts/MergeDialog";
import styles from "@/contacts/Profile.module.css";
import { type Contact, setBlocked, setMerged, useBlockStatus, useContact } from "@/contacts/queries";
import { RecordPage } from "@/contacts/RecordPage";
import { Timeline } from "@/contacts/Timeline";
import { useCanOnContacts } from "@/data";
import { t } from "@/i18n";
import { RiskSection } from "@/reports/insights/RiskSection";
import { Banner, Button, Properties, Property, RelativeTime, Section } from "@/ui";
import { ContactActions } from "./ContactActions";
import { ContactDetails } from "./ContactDetails";

export function ContactPage() {
  const { id } = useParams({ from: "/app/contacts/$id" });
  const query = useContact(id);
  const [duplicate, setDuplicate] = useState<Contact>();
  return (
    <RecordPage
      list="contacts"
      query={query}
      title={contactName}
      actions={(contact) => <ContactActions contact={contact} />}
    >
      {(contact) => (
        <div className={styles.layout}>
          <div className={styles.sidebar}>
            <section aria-label={t("contacts.contact")} className={styles.card}>
              <ContactHeading contact={contact} />
              <BlockNotice customer={contact.customer} />
              <ContactDetails contact={contact} />
              <Duplicates contact={contact} onMerge={setDuplicate} />
            </section>
            <RiskSection customer={contact.customer} />
            <Merges contact={contact} />
            <Properties className={styles.metadata}>
              {isExternalId(contact.customer) && (
                <Property label={t("contacts.field.customer")}>{contact.customer}</Property>
              )}
              {contact.last_conversation_at_ms && (
                <Property label={t("contacts.lastConversation")}>
                  <RelativeTime at={contact.last_conversation_at_ms} />
                </Property>
              )}
              {contact.changed_at_ms && (
                <Property label={t("directory.updated")}>
                  <RelativeTime at={contact.changed_at_ms} />
                </Property>
              )}
            </Properties>
          </div>
          <section aria-label={t("directory.conversations")} className={styles.content}>
            <h2>{t("directory.conversations")}</h2>
            <Timeline of={{ customer: contact.customer }} />
          </section>
          {duplicate && (
            <MergeDialog contact={contact} suggestion={duplicate} onClose={() => setDuplicate(undefined)} />
          )}
        </div>
      )}
    </RecordPage>
  );
}

function BlockNotice({ customer }: { customer: string }) {
  const { data } = useBlockStatus(customer);
  const canUnblock = useCanOnContacts("blocklist:write");
  if (data?.blocked) {
    const action = canUnblock && (
      <Button size="sm" onPress={() => setBlocked(customer, false).catch(showError)}>
        {t("directory.unblock")}
      </Button>
    );
    return (
      <Banner tone="danger" title={t("directory.block.title")} action={action}>
        {t("directory.block.description")}
      </Banner>
    );
  }
  const addresses = data?.blocked_addresses.join(", ");
  return addresses ? <Banner tone="warning">{t("directory.block.addresses", { addresses })}</Banner> : null;
}

function Merges({ contact }: { contact: Contact }) {
  const canMerge = useCanOnContacts("contacts:merge");
  const unmerge = (other: string) =>
    withUndo(t("directory.unmerge.done"), (isDone) => setMerged(contact.customer, other, !isDone)).catch(showError);
  if (contact.merges.length === 0) return null;
  return (
    <Section title={t("directory.merge.list")}>
      <ul className={styles.merges}>
        {contact.merges.map(({ customer, name, address }) => (
          <li key={customer} className={styles.heading}>
            <div className={styles.grow}>
              {name ?? address ?? fallbackName(customer)}
              {name && <p className={styles.hint}>{address}</p>}
            </div>
            {canMerge && (
              <Button size="sm" onPress={() => unmerge(customer)}>
                {t("directory.unmerge")}
              </Button>
            )}
          </li>
        ))}
      </ul>
    </Section>
  );
}
