import type { Conversation } from "@kaiwa/sdk";
import clsx from "clsx";
import { Pencil } from "lucide-react";
import { lazy, useState } from "react";
import { subscriptionAction } from "@/contacts/actions";
import { ContactHeading } from "@/contacts/ContactHeading";
import { Duplicates } from "@/contacts/Duplicates";
import styles from "@/contacts/Profile.module.css";
import { BESIDE_CONVERSATION, type Contact, useContactOf } from "@/contacts/queries";
import { ApiError, customerName, useCan } from "@/data";
import { t } from "@/i18n";
import { useCommands } from "@/navigation/commands";
import { Isolated } from "@/navigation/Isolated";
import { Avatar, ErrorState, IconButton, Identifier, Skeleton } from "@/ui";
import { ContactDetails } from "./ContactDetails";

const ContactDialog = lazy(async () => ({ default: (await import("@/contacts/ContactDialog")).ContactDialog }));
const MergeDialog = lazy(async () => ({ default: (await import("@/contacts/MergeDialog")).MergeDialog }));

/**
 * What the conversation itself says about its customer, in place of a contact that is loading or cannot be read. While
 * `isLoading`, it is as high as a contact with one address, so that the sections below it rarely move.
 */
export function CustomerCard({ conversation, isLoading }: { conversation: Conversation; isLoading: boolean }) {
  const name = customerName(conversation);
  return (
    <div className={styles.card}>
      <div className={styles.heading}>
        <Avatar name={name} size="lg" />
        <div className={clsx(styles.grow, styles.name)}>
          <Identifier wraps>{name}</Identifier>
        </div>
      </div>
      {isLoading && (
        <ul className={styles.facts} aria-hidden>
          <li>
            <Skeleton width="70%" />
          </li>
        </ul>
      )}
    </div>
  );
}

/** The editable contact of a conversation, for a user with `contacts:read`. It has its own padding and bottom border. */
export function ContactCard({ conversation }: { conversation: Conversation }) {
  const { data, error, refetch } = useContactOf(conversation);
  const isMissing = error instanceof ApiError && error.status === 404;
  if (isMissing || (!data && !error)) return <CustomerCard conversation={conversation} isLoading={!isMissing} />;
  return (
    <section aria-label={t("contacts.contact")} className={styles.card}>
      {data ? (
        <Content key={conversation.customer} contact={data} />
      ) : (
        <ErrorState compact title={t("contacts.error.contacts")} error={error} onRetry={refetch} />
      )}
    </section>
  );
}

function Content({ contact }: { contact: Contact }) {
  const canEdit = useCan("contacts:write");
  const [isEditing, setEditing] = useState(false);
  const [duplicate, setDuplicate] = useState<Contact>();
  useCommands(
    [
      {
        id: "contact.edit",
        group: t("contacts.contact"),
        label: t("contacts.edit"),
        keywords: t("contacts.keywords.edit"),
        icon: Pencil,
        run: () => setEditing(true),
      },
      { id: "contact.subscription", group: t("contacts.contact"), searchOnly: true, ...subscriptionAction(contact) },
    ],
    canEdit,
  );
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
