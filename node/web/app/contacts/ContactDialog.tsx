import type { Schemas } from "@kaiwa/sdk";
import { useState } from "react";
import { api, unwrap, useCanInAllQueues, useResources } from "@/data";
import { FormDialog } from "@/forms/FormDialog";
import { t } from "@/i18n";
import { Checkbox, Select, TextField } from "@/ui";
import { AddressFields, addressChanges, addressRows, primaryChoices } from "./AddressFields";
import { withUndo } from "./actions";
import { CompanyPicker } from "./CompanyPicker";
import { CustomInput } from "./CustomInput";
import { editableAddresses, fieldLabel } from "./display";
import styles from "./Forms.module.css";
import { customFields, parseValue } from "./fields";
import { type CompanyRef, type Contact, refreshContacts, updateContact, useCompanyOfEmail } from "./queries";
import { TagsField } from "./TagFields";

interface ContactDialogProps {
  /** The contact to edit. Omit it to create one. */
  contact?: Contact;
  onCreated?: (contact: Contact) => void;
  onClose: () => void;
}

/** Creates or edits a contact. It sends only what was changed, which keeps a colleague's concurrent edits. */
export function ContactDialog({ contact: current, onCreated, onClose }: ContactDialogProps) {
  const [contact] = useState(current);
  const custom = customFields(useResources("customer_field").data);
  const [edits, setEdits] = useState<Record<string, string>>({});
  const addresses = contact ? editableAddresses(contact) : [];
  const [rows, setRows] = useState(() => addressRows(addresses));
  const [chosen, setChosen] = useState<Record<string, number>>({});
  // A workspace can have a custom field of the same name.
  const primaries = primaryChoices(contact, rows, chosen).filter(({ field }) =>
    custom.every(({ name }) => name !== field),
  );
  const wasUnsubscribed = contact?.fields.unsubscribed === true;
  const [isUnsubscribed, setUnsubscribed] = useState(wasUnsubscribed);
  const canCreateCompany = useCanInAllQueues("contacts:write");
  const verifies = useCanInAllQueues("contacts:merge");
  // A company without an ID is created on saving.
  const [choice, setCompany] = useState<CompanyRef | null | undefined>(contact?.company ?? undefined);
  const changes = addressChanges(addresses, rows);
  const suggested = useCompanyOfEmail(changes.add_addresses.find(({ channel }) => channel === "email")?.address);
  const company = choice === undefined ? suggested : choice;

  const stored = (name: string) => String((name === "name" ? contact?.name : contact?.fields[name]) ?? "");
  const bind = (name: string) => ({
    label: fieldLabel(name),
    value: edits[name] ?? stored(name),
    onChange: (value: string) => setEdits((before) => ({ ...before, [name]: value })),
  });

  async function companyId(): Promise<string> {
    if (!company || company.company) return company?.company ?? "";
    const created = await unwrap(api.POST("/v1/companies", { body: { name: company.name } }));
    setCompany(created);
    return created.company;
  }

  async function edit(before: Contact, body: Required<Schemas["ContactUpdateRequest"]>) {
    const { fields, add_addresses: added, remove_addresses: removed } = body;
    const names = Object.keys(fields);
    if (!names.length && !added.length && !removed.length) return;
    const inverse = {
      fields: Object.fromEntries(names.map((name) => [name, before.fields[name] ?? null])),
      add_addresses: removed,
      remove_addresses: added,
    };
    const apply = (isDone: boolean) => updateContact(before.customer, isDone ? body : inverse);
    // Whether an address is verified depends on who adds it, and Undo must not change that.
    const comesBackAsItWas = ({ channel, address, verification }: Contact["addresses"][number]) =>
      verification.verified === verifies || !removed.some((one) => one.channel === channel && one.address === address);
    await (addresses.every(comesBackAsItWas) ? withUndo(t("contacts.updated"), apply) : apply(true));
  }

  async function save() {
    const fields: Record<string, Schemas["Attribute"] | null> = {};
    for (const [name, input] of Object.entries(edits)) {
      const text = input.trim();
      if (text !== stored(name))
        fields[name] = text
          ? parseValue(
              text,
              custom.find((field) => field.name === name),
            )
          : null;
    }
    // Without an empty ID, a verified address would join the company that was declined.
    const isDeclined = suggested && !company;
    if (isDeclined || company?.company !== contact?.company?.company) fields.company_id = await companyId();
    if (isUnsubscribed !== wasUnsubscribed) fields.unsubscribed = isUnsubscribed;
    const hasChanges = changes.add_addresses.length + changes.remove_addresses.length > 0;
    for (const { field, value } of primaries) {
      if ((hasChanges || field in chosen) && value !== (contact?.fields[field] ?? null)) fields[field] = value;
    }
    const body = { fields, ...changes };
    if (contact) return edit(contact, body);
    const created = await unwrap(api.POST("/v1/contacts", { body }));
    await refreshContacts();
    onCreated?.(created);
  }

  return (
    <FormDialog
      title={t(contact ? "contacts.edit" : "contacts.new")}
      submitLabel={t(contact ? "common.save" : "common.create")}
      isDisabled={!contact && !edits.name?.trim() && rows.every(({ address }) => !address.trim())}
      onSubmit={save}
      onClose={onClose}
    >
      <TextField {...bind("name")} autoFocus autoComplete="off" maxLength={250} />
      <AddressFields rows={rows} onChange={setRows} />
      <div className={styles.columns}>
        {primaries.map(
          ({ field, keys, value }) =>
            value && (
              <Select
                key={field}
                label={fieldLabel(field)}
                description={t("contacts.primaryHint")}
                items={[...keys].map(([address, key]) => ({ id: key, label: address }))}
                value={keys.get(value)}
                onChange={(key) => setChosen({ ...chosen, [field]: key })}
              />
            ),
        )}
        <CompanyPicker
          label={t("contacts.field.company")}
          value={company}
          onChange={setCompany}
          onCreate={canCreateCompany ? (name) => setCompany({ company: "", name }) : undefined}
        />
        <TextField {...bind("job_title")} autoComplete="off" maxLength={250} />
        <TextField {...bind("location")} autoComplete="off" maxLength={250} />
        {custom.map((field) => (
          <CustomInput key={field.name} field={field} {...bind(field.name)} />
        ))}
      </div>
      <TagsField {...bind("tags")} canCreate />
      <TextField {...bind("notes")} multiline description={t("contacts.notesHint")} />
      <Checkbox isSelected={isUnsubscribed} onChange={setUnsubscribed} description={t("contacts.unsubscribedHint")}>
        {t("contacts.field.unsubscribed")}
      </Checkbox>
    </FormDialog>
  );
}
