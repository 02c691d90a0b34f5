import { Pencil } from "lucide-react";
import { lazy, useState } from "react";
import { ContactHeading } from "@/contacts/ContactHeading";
import { Duplicates } from "@/contacts/Duplicates";
import styles from "@/contacts/Profile.module.css";
import { type Contact, useContact } from "@/contacts/queries";
import { ApiError, useCan } from "@/data";
import { t } from "@/i18n";
import { Isolated } from "@/navigation/Isolated";
import { ErrorState, IconButton, SkeletonRows } from "@/ui";
import { ContactDetails } from "./ContactDetails";

const ContactDialog = lazy(async () => ({ default: (await import("@/contacts/ContactDialog")).ContactDialog }));
const MergeDialog = lazy(async () => ({ default: (await import("@/contacts/MergeDialog")).MergeDialog }));

/** The editable contact of a customer ID, for the side panel. It has its own padding and bottom border. */
export function ContactCard({ customer }: { customer: string }) {
  const canRead = useCan("contacts:read");
  const { data, error, refetch } = useContact(canRead ? customer : undefined);
  if (!canRead || (error instanceof ApiError && error.status === 404)) return null;
  return (
    <section aria-label={t("contacts.contact")} className={styles.card}>
      {data ? (
        <Content key={customer} contact={data} />
      ) : error ? (
        <ErrorState compact title={t("contacts.error.contacts")} error={error} onRetry={refetch} />
      ) : (
        <SkeletonRows count={1} />
      )}
    </section>
  );
}

function Content({ contact }: { contact: Contact }) {
  const canEdit = useCan("contacts:write");
  const [isEditing, setEditing] = useState(false);
  const [duplicate, setDuplicate] = useState<Contact>();
  return (
    <>
      <ContactHeading contact={contact} isLink>
        {canEdit && <IconButton icon={Pencil} size="sm" label={t("contacts.edit")} onPress={() => setEditing(true)} />}
      </ContactHeading>
      <ContactDetails contact={contact} />
      <Duplicates contact={contact} onMerge={setDuplicate} />
      <Isolated>
        {isEditing && <ContactDialog contact={contact} onClose={() => setEditing(false)} />}
        {duplicate && <MergeDialog contact={contact} suggestion={duplicate} onClose={() => setDuplicate(undefined)} />}
      </Isolated>
    </>
  );
}
