import { useNavigate, useRouter } from "@tanstack/react-router";
import { Bookmark, ChevronDown, ListFilter } from "lucide-react";
import { useState } from "react";
import { useDirectory, useResources, useSession } from "@/data";
import { FormDialog } from "@/forms/FormDialog";
import { SavePage, useSavedPages } from "@/forms/SavedPages";
import { t } from "@/i18n";
import { useCommands } from "@/navigation/commands";
import { Button, Menu, MenuItem, MenuTrigger, Select, Tag } from "@/ui";
import { CompanyPicker } from "./CompanyPicker";
import { CustomInput } from "./CustomInput";
import { fieldLabel, fieldText } from "./display";
import styles from "./Forms.module.css";
import { type CustomField, customFields, parseValue, tagsIn, withTag } from "./fields";
import { type CompanyRef, type ContactFilter, useCompany } from "./queries";
import { TagsField } from "./TagFields";

const UNSUBSCRIBED = "unsubscribed";

interface FilterProps {
  filter: ContactFilter;
  onChange: (filter: ContactFilter) => void;
}

function useFields(): CustomField[] {
  useDirectory();
  const custom = customFields(useResources("customer_field").data);
  return [...custom, { name: "job_title" }, { name: "location" }, { name: UNSUBSCRIBED, type: "bool" }];
}

function splitField(field = "") {
  const [name = "", ...value] = field.split(":");
  return { name, value: value.join(":") };
}

function FilterDialog({ filter, onChange, onClose }: FilterProps & { onClose: () => void }) {
  const fields = useFields();
  const [tags, setTags] = useState(filter.tag ?? "");
  const [{ name, value }, setField] = useState(splitField(filter.field));
  const current = useCompany(filter.company).data;
  // `undefined` keeps the filter's company.
  const [company, setCompany] = useState<CompanyRef | null>();
  const field = fields.find((one) => one.name === name);
  const apply = async () =>
    onChange({
      tag: tags || undefined,
      company: company === undefined ? filter.company : company?.company,
      field: name ? `${name}:${parseValue(value.trim(), field)}` : undefined,
    });
  return (
    <FormDialog
      title={t("directory.filter.title")}
      description={t("directory.filter.hint")}
      submitLabel={t("directory.filter.apply")}
      isDisabled={Boolean(name) && !value.trim()}
      onSubmit={apply}
      onClose={onClose}
    >
      <TagsField label={t("contacts.field.tags")} value={tags} onChange={setTags} />
      <CompanyPicker
        label={t("contacts.field.company")}
        value={company === undefined ? current : company}
        onChange={setCompany}
      />
      <div className={styles.columns}>
        <Select
          label={t("directory.filter.field")}
          items={[
            { id: "", label: t("common.none") },
            ...fields.map((one) => ({ id: one.name, label: fieldLabel(one.name) })),
          ]}
          value={name}
          // "No" would miss the contacts that never had the field, so it is not offered.
          onChange={(next) => setField({ name: next, value: next === UNSUBSCRIBED ? "true" : "" })}
        />
        {field && name !== UNSUBSCRIBED && (
          <CustomInput
            field={field}
            label={t("directory.filter.value")}
            value={value}
            onChange={(next) => setField({ name, value: next })}
          />
        )}
      </div>
    </FormDialog>
  );
}

/** The filter of the contact list, and the filters that the user has saved. The search text is not saved. */
export function ListFilters({ filter, onChange }: FilterProps) {
  const [isEditing, setEditing] = useState(false);
  const navigate = useNavigate();
  const isPerson = Boolean(useSession().agent);
  const saved = useSavedPages("contacts");
  const path = useRouter().buildLocation({ to: "/contacts", search: filter }).href;
  const company = useCompany(filter.company);
  const { name, value } = splitField(filter.field);
  const field = useFields().find((one) => one.name === name);
  const group = t("directory.title");
  useCommands([
    {
      id: "directory.filter",
      group,
      label: t("directory.filter.title"),
      keywords: t("directory.keywords.filter"),
      icon: ListFilter,
      shortcut: "f",
      run: () => setEditing(true),
    },
    ...saved.map((list) => ({
      id: `directory.saved.${list.path}`,
      group,
      label: list.name,
      icon: Bookmark,
      run: () => navigate({ href: list.path }),
    })),
  ]);
  const chip = (label: string, text: string, rest: ContactFilter) => (
    <Tag key={`${label} ${text}`} isPlain onRemove={() => onChange({ ...filter, ...rest })}>
      {t("inbox.filter.chip", { label, value: text })}
    </Tag>
  );
  const { tag = "" } = filter;
  const companyName = company.data?.name ?? t(company.error ? "common.unknown" : "common.loading");
  return (
    <>
      <Button variant="ghost" icon={ListFilter} onPress={() => setEditing(true)}>
        {t("inbox.filter.title")}
      </Button>
      {saved.length > 0 && (
        <MenuTrigger>
          <Button variant="ghost" iconEnd={ChevronDown}>
            {saved.find((list) => list.path === path)?.name ?? t("directory.saved.title")}
          </Button>
          <Menu placement="bottom start">
            {saved.map((list) => (
              <MenuItem key={list.path} id={list.path} icon={Bookmark} onAction={() => navigate({ href: list.path })}>
                {list.name}
              </MenuItem>
            ))}
          </Menu>
        </MenuTrigger>
      )}
      {tagsIn(tag).map((one) => chip(t("inbox.filter.tag"), one, { tag: withTag(tag, one, false) || undefined }))}
      {filter.company && chip(t("contacts.field.company"), companyName, { company: undefined })}
      {filter.field && chip(fieldLabel(name), fieldText(parseValue(value, field)), { field: undefined })}
      {isPerson && Object.values(filter).some(Boolean) && (
        <SavePage
          section="contacts"
          path={path}
          title={t("directory.saved.add")}
          description={t("directory.saved.hint")}
        />
      )}
      {isEditing && <FilterDialog filter={filter} onChange={onChange} onClose={() => setEditing(false)} />}
    </>
  );
}
