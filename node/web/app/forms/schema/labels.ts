import { isMessageKey, t } from "@/i18n";
import { humanize } from "@/ui/format";

/** Returns the first of the keys that the `schema` catalog has. */
export function schemaText(...keys: string[]): string | undefined {
  const key = keys.map((key) => `schema.${key}`).find(isMessageKey);
  return key && t(key);
}

/** Returns the label of a field. One for its type, such as `Bot.url`, takes precedence. */
export function fieldLabel(key: string, type?: string): string {
  return schemaText(`${type}.${key}`, key) ?? humanize(key.replace(/_ms$/, ""));
}

/** Names a nested field, such as "Steps › 2 › Message". */
export function pathLabel(path: readonly string[]): string {
  return path.map((key) => (/^\d+$/.test(key) ? Number(key) + 1 : fieldLabel(key))).join(" › ");
}

export const valueLabel = (value: string) => schemaText(`value.${value}`) ?? humanize(value);

/** Returns a field's help text. A field of a newer node has only the API reference's, which is in English. */
export function fieldHint(key: string, type: string, description?: string): string | undefined {
  const fallback = description?.replace(/,?\s+in\s+milliseconds/g, "").replace(/`([^`]*)`/g, "“$1”");
  return schemaText(`${type}.${key}.hint`, `${key}.hint`) ?? fallback;
}
