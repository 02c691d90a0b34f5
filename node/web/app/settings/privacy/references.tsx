import { ContactPicker } from "@/contacts/ContactPicker";
import { contactName, fallbackName } from "@/contacts/display";
import { useContact } from "@/contacts/queries";
import { useCan } from "@/data";
import { FieldGroup } from "@/forms";
import { t } from "@/i18n";
import { TextField } from "@/ui";

export function ContactName({ customer }: { customer: string }) {
  const { data } = useContact(useCan("contacts:read") ? customer : undefined);
  return data ? contactName(data) : fallbackName(customer);
}

interface ContactFieldProps {
  /** A customer ID. */
  value: string | null | undefined;
  onChange: (customer: string) => void;
  errorMessage?: string;
}

/** Finds a contact. A user who may not read contacts enters the customer ID instead. */
export function ContactField({ value, onChange, errorMessage: message }: ContactFieldProps) {
  const canRead = useCan("contacts:read");
  const { data } = useContact((canRead && value) || undefined);
  if (!canRead)
    return <TextField label={t("privacy.customerId")} errorMessage={message} value={value ?? ""} onChange={onChange} />;
  return (
    <FieldGroup label={t("privacy.contact")} isLabelHidden errorMessage={message}>
      <ContactPicker label={t("privacy.contact")} value={data} onChange={({ customer }) => onChange(customer)} />
    </FieldGroup>
  );
}
