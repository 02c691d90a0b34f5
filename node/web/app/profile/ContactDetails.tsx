import { Link } from "@tanstack/react-router";
import { Building2, MapPin } from "lucide-react";
import { ContactTags } from "@/contacts/ContactTags";
import { allAddresses, fieldLabel, fieldText, isPrimary } from "@/contacts/display";
import { BUILT_IN_FIELDS } from "@/contacts/fields";
import styles from "@/contacts/Profile.module.css";
import type { Contact } from "@/contacts/queries";
import { VerificationMark } from "@/contacts/VerificationMark";
import { useDirectory } from "@/data";
import { t } from "@/i18n";
import { CallButton } from "@/outbound/lazy";
import { Badge, ChannelIcon, CopyButton, channelLabel, Identifier, Properties, Property } from "@/ui";

/** A contact's addresses, company, fields and notes. Empty values are left out. */
export function ContactDetails({ contact }: { contact: Contact }) {
  const { company, fields } = contact;
  useDirectory();
  const addresses = allAddresses(contact);
  // The primary addresses are fields, and an import of conversations also stores the email address as one.
  const custom = Object.entries(fields).filter(
    ([name, value]) => !BUILT_IN_FIELDS.includes(name) && !addresses.some(({ address }) => address === value),
  );
  return (
    <>
      <ContactTags contact={contact} />
      <ul className={styles.facts}>
        {addresses.map(({ channel, address, verification }) => (
          <li key={`${channel} ${address}`}>
            <span role="img" aria-label={channelLabel(channel)} title={channelLabel(channel)} className={styles.icon}>
              <ChannelIcon channel={channel} size={14} />
            </span>
            <span className={styles.value}>
              <bdi>
                <Identifier wraps>{address}</Identifier>
              </bdi>{" "}
              <VerificationMark verification={verification} />
              {isPrimary(contact, address) && (
                <>
                  {" "}
                  <Badge>{t("contacts.primary")}</Badge>
                </>
              )}
            </span>
            <span className={styles.copy}>
              <CopyButton text={address} label={t("contacts.copy", { address })} />
            </span>
            {/^\+\d+$/.test(address) && <CallButton number={address} customer={contact.customer} />}
          </li>
        ))}
        {company && (
          <li>
            <Building2 size={14} className={styles.icon} />
            <span className={styles.value}>
              <Link to="/companies/$id" params={{ id: company.company }}>
                {company.name}
              </Link>{" "}
              <VerificationMark verification={company.verification} warningOnly />
            </span>
          </li>
        )}
        {fields.location && (
          <li>
            <MapPin size={14} className={styles.icon} />
            <span className={styles.value}>{fieldText(fields.location)}</span>
          </li>
        )}
      </ul>
      {custom.length > 0 && (
        <Properties>
          {custom.map(([name, value]) => (
            <Property key={name} label={fieldLabel(name)}>
              <span className={styles.value}>
                {fieldText(value)} <VerificationMark verification={contact.field_verification[name]} warningOnly />
              </span>
            </Property>
          ))}
        </Properties>
      )}
      {fields.notes && <p className={styles.notes}>{fieldText(fields.notes)}</p>}
      {company?.notes && (
        <div className={styles.notes}>
          <p className={styles.noteTitle}>{t("contacts.company.notes", { name: company.name })}</p>
          <p>{company.notes}</p>
        </div>
      )}
    </>
  );
}
