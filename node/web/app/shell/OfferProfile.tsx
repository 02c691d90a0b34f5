import type { Conversation } from "@kaiwa/sdk";
import { Building2, Mail, Phone, UserRound } from "lucide-react";
import { Suspense } from "react";
import { CallerMatches } from "@/calls/lazy";
import { allAddresses, emailOf, fieldLabel, fieldText, phoneOf } from "@/contacts/display";
import { BUILT_IN_FIELDS } from "@/contacts/fields";
import { useContactOf } from "@/contacts/queries";
import { RecentConversations } from "@/contacts/RecentConversations";
import { VerificationMark } from "@/contacts/VerificationMark";
import { customerName } from "@/data";
import { t } from "@/i18n";
import styles from "./OfferProfile.module.css";

const FIELDS_MAX = 3;

/** Who is asking, for a user with `contacts:read`. The side panel shares its queries, so accepting repeats none. */
export function OfferProfile({ conversation }: { conversation: Conversation }) {
  const contact = useContactOf(conversation).data;
  const address = contact && (emailOf(contact) ?? phoneOf(contact));
  const AddressIcon = address?.address.includes("@") ? Mail : Phone;
  const addresses = contact ? allAddresses(contact) : [];
  const fields = Object.entries(contact?.fields ?? {}).filter(
    ([name, value]) => !BUILT_IN_FIELDS.includes(name) && !addresses.some((one) => one.address === value),
  );
  return (
    <>
      <ul aria-label={t("contacts.contact")} className={styles.facts}>
        {contact?.name && contact.name !== customerName(conversation) && (
          <li>
            <UserRound size={14} />
            <span className="truncate">{contact.name}</span>
          </li>
        )}
        {address && address.address !== customerName(conversation) && (
          <li>
            <AddressIcon size={14} />
            <span className="truncate">{address.address}</span>
            <VerificationMark compact verification={address.verification} />
          </li>
        )}
        {contact?.company && (
          <li>
            <Building2 size={14} />
            <span className="truncate">{contact.company.name}</span>
            <VerificationMark compact warningOnly verification={contact.company.verification} />
          </li>
        )}
        {fields.slice(0, FIELDS_MAX).map(([name, value]) => (
          <li key={name}>
            <span className={styles.label}>{fieldLabel(name)}</span>
            <span className="truncate">{fieldText(value)}</span>
            <VerificationMark compact warningOnly verification={contact?.field_verification[name]} />
          </li>
        ))}
      </ul>
      <Suspense>{conversation.channel === "voice" && <CallerMatches call={conversation} />}</Suspense>
      <RecentConversations of={conversation} title={t("agent.offer.history")} empty={t("agent.offer.noHistory")} />
    </>
  );
}
