import { Link } from "@tanstack/react-router";
import type { ReactNode } from "react";
import { t } from "@/i18n";
import { Avatar, Badge, Identifier } from "@/ui";
import { contactName, fieldText } from "./display";
import styles from "./Profile.module.css";
import type { Contact } from "./queries";

/** A contact's avatar, name and job title. The children are placed at the end of the row. */
export function ContactHeading({
  contact,
  isLink,
  children,
}: {
  contact: Contact;
  isLink?: boolean;
  children?: ReactNode;
}) {
  const name = contactName(contact);
  const isSelfNamed = !contact.fields.name && contact.provided.name?.verification.verified === false;
  return (
    <div className={styles.heading}>
      <Avatar name={contact.name} size="lg" />
      <div className={styles.grow}>
        <div className={styles.name}>
          {isLink ? (
            <Link to="/contacts/$id" params={{ id: contact.customer }}>
              <Identifier wraps>{name}</Identifier>
            </Link>
          ) : (
            <Identifier wraps>{name}</Identifier>
          )}
        </div>
        {contact.fields.job_title && <p className={styles.muted}>{fieldText(contact.fields.job_title)}</p>}
        {/* The contact's own page has a banner instead. */}
        {isLink && contact.blocked && <Badge tone="danger">{t("contacts.blocked")}</Badge>}
        {contact.fields.unsubscribed === true && <Badge>{t("contacts.field.unsubscribed")}</Badge>}
        {isSelfNamed && <p className={styles.hint}>{t("contacts.selfNamed")}</p>}
      </div>
      {children}
    </div>
  );
}
