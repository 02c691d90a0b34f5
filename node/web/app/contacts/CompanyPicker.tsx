import { useState } from "react";
import { t } from "@/i18n";
import { PickerField } from "./PickerField";
import { type CompanyRef, useCompanies } from "./queries";

interface CompanyPickerProps {
  label: string;
  value: CompanyRef | null | undefined;
  onChange: (company: CompanyRef | null) => void;
  /** Offers to create a company with the typed name. */
  onCreate?: (name: string) => void;
}

/** A form field that finds a company by name or domain. */
export function CompanyPicker({ label, value, onChange, onCreate }: CompanyPickerProps) {
  const [text, setText] = useState<string>();
  const query = useCompanies({ text, limit: 20, enabled: text !== undefined });
  const companies = query.data?.pages[0]?.companies ?? [];
  const items = companies.map(({ company, name, domains }) => ({
    id: company,
    label: name,
    description: domains.join(", "),
  }));
  return (
    <PickerField
      label={label}
      query={query}
      text={value?.name ?? t("contacts.company.choose")}
      selected={value ? [value.company] : []}
      items={value && !text ? [{ id: "none", label: t("common.none") }, ...items] : items}
      onSearch={setText}
      onCreate={onCreate}
      onSelect={(id) => onChange(companies.find(({ company }) => company === id) ?? null)}
    />
  );
}
