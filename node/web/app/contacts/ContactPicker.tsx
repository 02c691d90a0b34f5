import { useState } from "react";
import { t } from "@/i18n";
import { Avatar } from "@/ui";
import { contactDetail, contactName } from "./display";
import { PickerField } from "./PickerField";
import { type Contact, useContacts } from "./queries";

interface ContactPickerProps {
  label: string;
  value: Contact | null | undefined;
  onChange: (contact: Contact) => void;
  /** The customer IDs not to offer. */
  exclude?: string[];
  autoFocus?: boolean;
}

/** A form field that finds a contact by name, address or any field. */
export function ContactPicker({ value, onChange, exclude = [], ...props }: ContactPickerProps) {
  const [text, setText] = useState<string>();
  const query = useContacts({ text, limit: 20, enabled: text !== undefined });
  const contacts = query.data?.pages[0]?.customers.filter(({ customer }) => !exclude.includes(customer)) ?? [];
  return (
    <PickerField
      {...props}
      query={query}
      text={value ? contactName(value) : t("contacts.choose")}
      placeholder={t("contacts.searchHint")}
      selected={value ? [value.customer] : []}
      items={contacts.map((contact) => ({
        id: contact.customer,
        label: contactName(contact),
        description: contactDetail(contact),
        leading: <Avatar name={contact.name} size="sm" />,
      }))}
      onSearch={setText}
      onSelect={(id) => {
        const chosen = contacts.find(({ customer }) => customer === id);
        if (chosen) onChange(chosen);
      }}
    />
  );
}
