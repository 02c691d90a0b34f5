import type { Schemas } from "@kaiwa/sdk";

/** The fields that need no definition. */
export const BUILT_IN_FIELDS = ["name", "job_title", "location", "notes", "company_id", "tags", "unsubscribed"];

const isSameTag = (one: string, other: string) => one.toLowerCase() === other.toLowerCase();

/** Returns the tags in a text with commas. As on the server, letter case does not make another tag. */
export function tagsIn(text: string): string[] {
  const tags = new Map<string, string>();
  for (const tag of text.split(/[,、，]/).map((part) => part.trim())) {
    if (tag && !tags.has(tag.toLowerCase())) tags.set(tag.toLowerCase(), tag);
  }
  return [...tags.values()];
}

export const tagsOf = ({ fields }: Schemas["Contact"]) => tagsIn(String(fields.tags ?? ""));

/** Adds a tag to a text with commas, or removes it. The text is returned as it is if that changes nothing. */
export function withTag(text: string, tag: string, isOn: boolean): string {
  const before = tagsIn(text);
  const after = isOn ? tagsIn(`${text},${tag}`) : before.filter((one) => !isSameTag(one, tag));
  return after.length === before.length ? text : after.join(", ");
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
