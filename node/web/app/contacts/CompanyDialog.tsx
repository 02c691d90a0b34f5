import { useState } from "react";
import { api, unwrap, useCanInAllQueues } from "@/data";
import { FormDialog } from "@/forms/FormDialog";
import { t } from "@/i18n";
import { TextField } from "@/ui";
import { withUndo } from "./actions";
import { type Company, refreshContacts } from "./queries";

interface CompanyDialogProps {
  /** The company to edit. Omit it to create one. */
  company?: Company;
  onCreated?: (company: Company) => void;
  onClose: () => void;
}

/** Splits a list of domains. A pasted web or email address is reduced to its domain. */
const parseDomains = (text: string) =>
  text
    .split(/[\s,;、]+/)
    .map((item) => item.replace(/^(https?:\/\/)?(www\.|.*@)?|\/.*$/gi, ""))
    .filter(Boolean);

export function CompanyDialog({ company, onCreated, onClose }: CompanyDialogProps) {
  const [name, setName] = useState<string>();
  const [domains, setDomains] = useState<string>();
  const [notes, setNotes] = useState<string>();
  const isNotesOnly = !useCanInAllQueues("contacts:write");

  async function save() {
    const body = { name, notes, domains: domains === undefined ? undefined : parseDomains(domains) };
    if (company) {
      const before = {
        name: name === undefined ? undefined : company.name,
        notes: notes === undefined ? undefined : (company.notes ?? ""),
        domains: domains === undefined ? undefined : company.domains,
      };
      const params = { path: { company: company.company } };
      return withUndo(t("directory.company.updated"), async (isDone) => {
        await unwrap(api.PATCH("/v1/companies/{company}", { params, body: isDone ? body : before }));
        await refreshContacts();
      });
    }
    const saved = await unwrap(api.POST("/v1/companies", { body }));
    await refreshContacts();
    onCreated?.(saved);
  }

  return (
    <FormDialog
      title={t(company ? "directory.company.edit" : "directory.company.new")}
      submitLabel={t(company ? "common.save" : "common.create")}
      onSubmit={save}
      onClose={onClose}
    >
      <TextField
        label={t("contacts.field.name")}
        value={name ?? company?.name ?? ""}
        onChange={setName}
        isRequired
        isDisabled={isNotesOnly}
        autoFocus={!isNotesOnly}
        autoComplete="off"
      />
      <TextField
        label={t("directory.company.domains")}
        description={t("directory.company.domainsHint")}
        placeholder="example.com, example.org"
        value={domains ?? company?.domains.join(", ") ?? ""}
        onChange={setDomains}
        isDisabled={isNotesOnly}
      />
      <TextField
        label={t("contacts.field.notes")}
        description={t("contacts.notesHint")}
        value={notes ?? company?.notes ?? ""}
        onChange={setNotes}
        autoFocus={isNotesOnly}
        multiline
      />
    </FormDialog>
  );
}
