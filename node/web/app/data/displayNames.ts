import type { Schemas } from "@kaiwa/sdk";
import { locale } from "@/i18n";
import { defaultName, namingKind } from "./defaultName";
import { keys, queryClient } from "./queries";

/**
 * Returns what to show for the item with this permanent name, such as a tag, field, team or skill. A component that calls
 * it must also call `useNames` or `useDirectory`, so that it renders again after a rename.
 */
export function displayName(kind: string, name: string): string {
  const names = queryClient.getQueryData<Schemas["DirectoryNames"]>(keys.directory)?.display_names?.[namingKind(kind)];
  return (names && Object.hasOwn(names, name) && names[name]) || defaultName(kind, name);
}

/** An item that may carry its own display name, as those of the kinds that only administrators can list do. */
export interface Named {
  name: string;
  display_name?: string | null;
}

export const labelOf = (kind: string, item: Named) => item.display_name ?? displayName(kind, item.name);

/** Lists items for a picker, in the order of their labels. */
export function namedChoices(kind: string, items: readonly (Named | string)[] = []) {
  return items
    .map((item) => (typeof item === "string" ? { name: item } : item))
    .map((item) => ({ id: item.name, label: labelOf(kind, item) }))
    .sort((a, b) => a.label.localeCompare(b.label, locale));
}
