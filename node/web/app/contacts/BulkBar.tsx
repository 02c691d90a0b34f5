import type { Schemas } from "@kaiwa/sdk";
import clsx from "clsx";
import { Building2, Tag, X } from "lucide-react";
import { useState } from "react";
import { api, errorMessage, unwrap } from "@/data";
import { FormDialog } from "@/forms/FormDialog";
import { t } from "@/i18n";
import { useCommands } from "@/navigation/commands";
import { warnBeforeLeaving } from "@/navigation/leaving";
import { Banner, Button, Picker, toast } from "@/ui";
import { CompanyPicker } from "./CompanyPicker";
import { tagsIn, tagsOf, withTag } from "./fields";
import styles from "./Lists.module.css";
import { type CompanyRef, type Contact, fetchContact, ofContact, refreshContacts } from "./queries";
import { ContactTagPicker } from "./TagFields";

type Value = Schemas["Attribute"] | null;
type Change = (before: Value, customer: string) => Value;

const PARALLEL_REQUESTS = 4;

/** Changes one field of each contact, and reports failures. Returns the replaced values, and the IDs that failed. */
async function changeField(customers: string[], field: string, change: Change) {
  const replaced = new Map<string, Value>();
  const errors = new Map<string, unknown>();
  const rest = customers.values();
  async function work() {
    for (const customer of rest) {
      try {
        // The list may be old, and would then overwrite a tag that a colleague has added.
        const before = (await fetchContact(customer)).fields[field] ?? null;
        const after = change(before, customer);
        if (after === before) continue;
        const body = { fields: { [field]: after } };
        await unwrap(api.PATCH("/v1/contacts/{customer}", { ...ofContact(customer), body }));
        replaced.set(customer, before);
      } catch (error) {
        errors.set(customer, error);
      }
    }
  }
  await warnBeforeLeaving(Promise.all(Array.from({ length: PARALLEL_REQUESTS }, work)));
  await refreshContacts();
  if (errors.size > 0) {
    const [first] = errors.values();
    toast.error(t("directory.bulk.failed", { count: errors.size }), { description: errorMessage(first) });
  }
  return { replaced, failed: [...errors.keys()] };
}

function CompanyChoice({
  contacts,
  onChoose,
  onClose,
}: {
  contacts: Contact[];
  onChoose: (company: string) => Promise<void>;
  onClose: () => void;
}) {
  const [company, setCompany] = useState<CompanyRef | null>(null);
  const count = contacts.filter((one) => company && one.company && one.company.company !== company.company).length;
  return (
    <FormDialog
      title={t("directory.bulk.company")}
      submitLabel={t("common.add")}
      isDisabled={!company}
      onSubmit={async () => company && onChoose(company.company)}
      onClose={onClose}
    >
      <CompanyPicker label={t("contacts.field.company")} value={company} onChange={setCompany} />
      {count > 0 && <Banner tone="info">{t("directory.bulk.moves", { count })}</Banner>}
    </FormDialog>
  );
}

interface BulkBarProps {
  contacts: Contact[];
  /** The number of contacts in the list, of which only the loaded ones can be selected. */
  total: number;
  onSelect: (ids: ReadonlySet<string>) => void;
}

/** The actions for the selected contacts. Afterwards, only those that could not be changed stay selected. */
export function BulkBar({ contacts, total, onSelect }: BulkBarProps) {
  const [open, setOpen] = useState<"tag" | "untag" | "company">();
  const [isBusy, setBusy] = useState(false);
  const tags = tagsIn(contacts.flatMap(tagsOf).join());

  async function run(field: string, change: Change) {
    setBusy(true);
    const customers = contacts.map(({ customer }) => customer);
    const { replaced, failed } = await changeField(customers, field, change);
    setBusy(false);
    onSelect(new Set(failed));
    const undo = () => changeField([...replaced.keys()], field, (_, customer) => replaced.get(customer) ?? null);
    if (replaced.size > 0) toast.success(t("directory.bulk.done", { count: replaced.size }), { undo });
    else if (failed.length === 0) toast(t("directory.bulk.unchanged"));
  }
  const setTag = (tag: string, isOn: boolean) =>
    run("tags", (before) => withTag(String(before ?? ""), tag, isOn) || null);

  const actions = {
    tag: { label: t("contacts.tags.add"), icon: Tag },
    untag: { label: t("directory.bulk.untag"), icon: X },
    company: { label: t("directory.bulk.company"), icon: Building2 },
  };
  const names = tags.length > 0 ? (["tag", "untag", "company"] as const) : (["tag", "company"] as const);
  const summary = t("directory.bulk.selected", { count: contacts.length, total });
  useCommands(
    names.map((name) => ({ id: `directory.bulk.${name}`, group: summary, ...actions[name], run: () => setOpen(name) })),
    !isBusy,
  );
  const opening = (name: keyof typeof actions) => ({
    isOpen: open === name,
    onOpenChange: (isOpen: boolean) => setOpen(isOpen ? name : undefined),
  });
  const button = (name: keyof typeof actions, onPress?: () => void) => (
    <Button size="sm" icon={actions[name].icon} isDisabled={isBusy} onPress={onPress}>
      {actions[name].label}
    </Button>
  );
  return (
    <section aria-label={t("directory.bulk.label")} className={clsx(styles.toolbar, styles.bulk)}>
      <span role="status">{isBusy ? t("directory.bulk.busy") : summary}</span>
      <ContactTagPicker {...opening("tag")} canCreate onSelect={(tag) => setTag(tag, true)}>
        {button("tag")}
      </ContactTagPicker>
      {tags.length > 0 && (
        <Picker
          {...opening("untag")}
          label={t("contacts.field.tags")}
          items={tags.map((tag) => ({ id: tag, label: tag }))}
          onSelect={(tag) => setTag(tag, false)}
        >
          {button("untag")}
        </Picker>
      )}
      {button("company", () => setOpen("company"))}
      <Button size="sm" variant="ghost" isDisabled={isBusy} onPress={() => onSelect(new Set())}>
        {t("directory.bulk.clear")}
      </Button>
      {open === "company" && (
        <CompanyChoice
          contacts={contacts}
          onChoose={(company) => run("company_id", () => company)}
          onClose={() => setOpen(undefined)}
        />
      )}
    </section>
  );
}
