import type { Schemas } from "@kaiwa/sdk";

/** The fields that need no definition. */
export const BUILT_IN_FIELDS = ["name", "job_title", "location", "notes", "company_id", "tags"];

/** Returns a contact's tags, which are stored as one text with commas. */
export function tagsOf({ fields }: Schemas["Contact"]): string[] {
  const tags = String(fields.tags ?? "").split(/[,、，]/);
  return [...new Set(tags.map((tag) => tag.trim()).filter(Boolean))];
}

export interface CustomField extends Partial<Schemas["CustomField"]> {
  name: string;
}

export function customFields(resources: { name: string; resource: Schemas["CustomField"] }[] = []): CustomField[] {
  return resources
    .filter(({ name }) => !BUILT_IN_FIELDS.includes(name))
    .map(({ name, resource }) => ({ ...resource, name }));
}

/** Converts text to a field's type. Text that does not fit is returned as is, for the server to report. */
export function parseValue(text: string, field?: CustomField): Schemas["Attribute"] {
  const plain = text.normalize("NFKC").toLowerCase();
  if (field?.type === "bool") {
    if (/^(true|yes|y|1|はい)$/.test(plain)) return true;
    if (/^(false|no|n|0|いいえ)$/.test(plain)) return false;
  }
  if (field?.type === "number") {
    // "1,234" is left alone, because its meaning depends on the locale.
    const number = plain.replace(/,(\d{1,2})$/, ".$1");
    if (/^[+-]?\d{1,15}(\.\d+)?$/.test(number)) return Number(number);
  }
  return field?.choices?.find((choice) => choice.normalize("NFKC").toLowerCase() === plain) ?? text;
}
