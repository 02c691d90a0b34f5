/** Derives the permanent names of new items, and changes display names. */
import { ApiError, api, displayName, getSession, labelOf, type Named, namingKind, unwrap, useCan } from "@/data";
import { t } from "@/i18n";
import { changeResources, fetchResourceList, type ResourceChange, refreshSettings, useResourceList } from "./resources";
import { uniqueName } from "./values";

export const DISPLAY_NAME_MAX = 100;

export const displayNameKey = (kind: string, name: string) => `${namingKind(kind)}/${name}`;

/**
 * Returns the permanent name of a new item. It is the text itself if possible, which keeps tenant files and the API
 * readable, and needs no display name.
 */
export function deriveName(kind: string, text: string, taken: readonly string[]): string {
  const maxBytes = kind === "conversation_field" ? 52 : 64;
  const isAllowed = new Blob([text]).size <= maxBytes && !(kind === "tag" && text.includes(","));
  return isAllowed && !taken.includes(text) ? text : uniqueName(text, taken, maxBytes);
}

/** Returns why `text` cannot name an item beside `others`, if there is a reason. */
export function displayNameError(kind: string, text: string, others: readonly Named[] = []): string | undefined {
  const wanted = text.trim().toLowerCase();
  if (!wanted) return t("settings.required");
  return others.some((other) => labelOf(kind, other).toLowerCase() === wanted) ? t("settings.nameTaken") : undefined;
}

export const renaming = (kind: string, name: string, text: string): ResourceChange => ({
  kind: "display_name",
  name: displayNameKey(kind, name),
  resource: { text },
});

/** Returns the change that makes a new item show as `text`, if it needs one. */
export async function naming(kind: string, name: string, text: string): Promise<ResourceChange[]> {
  // A deleted item of the same name may have left its display name.
  const all = getSession().permissions.includes("settings:read") ? await fetchResourceList("display_name") : [];
  const left = all.find((item) => item.name === displayNameKey(kind, name))?.resource.text;
  return (left ?? displayName(kind, name)) === text ? [] : [renaming(kind, name, text)];
}

/** Returns whether a cluster refused something because it is still being upgraded. */
export const isNotEnabled = (error: unknown) => error instanceof ApiError && error.code === "feature_not_enabled";

/** Makes an item that was just created through a route of its own show as `text`. */
export async function nameCreated(kind: string, name: string, text: string): Promise<void> {
  const changes = await naming(kind, name, text);
  if (changes.length) await changeResources(changes);
}

/** Creates a tag that shows as `text`, and returns its permanent name. */
export async function createTag(text: string, existing: readonly Named[]): Promise<string> {
  const name = deriveName(
    "tag",
    text,
    existing.map(({ name }) => name),
  );
  await changeResources([
    { kind: "tag", name, resource: {}, expected_version: 0 },
    ...(await naming("tag", name, text)),
  ]);
  return name;
}

/** Like `createTag`, for an agent in the shared inbox, who cannot set display names. */
export async function createPlainTag(text: string, existing: readonly Named[]): Promise<string> {
  if (existing.some(({ name }) => name === text)) throw new ApiError({ code: "already_exists" });
  if (deriveName("tag", text, []) !== text) throw new ApiError({ code: "tag_name_invalid" });
  await unwrap(api.POST("/v1/tags", { body: { name: text } }));
  await refreshSettings();
  return text;
}

/** Like `displayName`, for the items of any kind, including those that only administrators can list. */
export function useSettingNames(): (kind: string, name: string) => string {
  const all = useResourceList("display_name", { enabled: useCan("settings:read") }).data;
  return (kind, name) =>
    all?.find((item) => item.name === displayNameKey(kind, name))?.resource.text ?? displayName(kind, name);
}
