import type { Conversation } from "@kaiwa/sdk";
import { Pencil } from "lucide-react";
import { lazy, useState } from "react";
import { ContactHeading } from "@/contacts/ContactHeading";
import { Duplicates } from "@/contacts/Duplicates";
import styles from "@/contacts/Profile.module.css";
import { BESIDE_CONVERSATION, type Contact, useContactOf } from "@/contacts/queries";
import { ApiError, useCan } from "@/data";
import { t } from "@/i18n";
import { Isolated } from "@/navigation/Isolated";
import { ErrorState, IconButton, SkeletonRows } from "@/ui";
import { ContactDetails } from "./ContactDetails";

const ContactDialog = lazy(async () => ({ default: (await import("@/contacts/ContactDialog")).ContactDialog }));
const MergeDialog = lazy(async () => ({ default: (await import("@/contacts/MergeDialog")).MergeDialog }));

/** The editable contact of a conversation, for a user with `contacts:read`. It has its own padding and bottom border. */
export function ContactCard({ conversation }: { conversation: Conversation }) {
  const { data, error, refetch } = useContactOf(conversation);
  if (error instanceof ApiError && error.status === 404) return null;
  return (
    <section aria-label={t("contacts.contact")} className={styles.card}>
      {data ? (
        <Content key={conversation.customer} contact={data} />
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
      <Duplicates contact={contact} caching={BESIDE_CONVERSATION} onMerge={setDuplicate} />
      <Isolated>
        {isEditing && <ContactDialog contact={contact} onClose={() => setEditing(false)} />}
        {duplicate && <MergeDialog contact={contact} suggestion={duplicate} onClose={() => setDuplicate(undefined)} />}
      </Isolated>
    </>
  );
}
