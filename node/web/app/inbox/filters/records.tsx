/** The filters by contact and by company. A workspace has too many of either to list, so the server searches them. */
import { Building2, Contact } from "lucide-react";
import { useState } from "react";
import { contactDetail, contactName } from "@/contacts/display";
import { useCompanies, useCompany, useContact, useContacts } from "@/contacts/queries";
import { errorMessage, useCan } from "@/data";
import { t } from "@/i18n";
import { PickerList } from "@/ui";

export const RECORDS = [
  { key: "customer", icon: Contact },
  { key: "company", icon: Building2 },
] as const;
export type RecordKey = (typeof RECORDS)[number]["key"];

/** Returns the name of the contact or company with this ID. */
export function useRecordName(kind: RecordKey, id?: string): string | undefined {
  const canRead = useCan("contacts:read");
  const contact = useContact(canRead && kind === "customer" ? id : undefined);
  const company = useCompany(canRead && kind === "company" ? id : undefined);
  if (!id) return undefined;
  if (contact.isLoading || company.isLoading) return "…";
  return contact.data ? contactName(contact.data) : (company.data?.name ?? t("common.unknown"));
}

export function RecordList({
  kind,
  value,
  onSelect,
}: {
  kind: RecordKey;
  value?: string;
  onSelect: (id: string) => void;
}) {
  const [text, setText] = useState("");
  const contacts = useContacts({ text, limit: 20, enabled: kind === "customer" });
  const companies = useCompanies({ text, limit: 20, enabled: kind === "company" });
  const { error, isFetching } = kind === "customer" ? contacts : companies;
  const items =
    kind === "customer"
      ? contacts.data?.pages[0]?.customers.map((contact) => ({
          id: contact.customer,
          label: contactName(contact),
          description: contactDetail(contact),
        }))
      : companies.data?.pages[0]?.companies.map(({ company, name, domains }) => ({
          id: company,
          label: name,
          description: domains.join(", "),
        }));
  return (
    <PickerList
      label={t(`inbox.filter.${kind}`)}
      items={items ?? []}
      selected={value ? [value] : []}
      emptyText={error ? errorMessage(error) : t(isFetching ? "common.loading" : "common.noResults")}
      onSearch={setText}
      onSelect={onSelect}
    />
  );
}
