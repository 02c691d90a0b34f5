/** Merges one tag into another. Every step can be repeated, so a merge that was interrupted is just started again. */
import { ApiError, api, getSession, keys, refresh, refreshLists, unwrap } from "@/data";
import { changeResources, fetchResourceList, type Item, isEqual, type Kind, refreshSettings } from "@/forms";
import { fetchDependents } from "@/forms/dependents";

const BATCH_SIZE = 50;
/** The resources that can name a tag. Whatever else does is found by the server, and reported as left. */
const KINDS: Kind[] = ["macro", "automation_rule", "assistant", "report_schedule", "sampling_rule"];
const TAG_KEYS = ["tag", "tags", "topic"];

/** Returns a resource, or the conditions of a view, with the tag `from` replaced. */
function replaceTag(value: unknown, from: string, into: string, isTag = false): unknown {
  if (Array.isArray(value)) return value.map((one) => replaceTag(one, from, into, isTag));
  if (!value || typeof value !== "object") return isTag && value === from ? into : value;
  const tagKeys = "field" in value && value.field === "tag" ? ["values"] : TAG_KEYS;
  return Object.fromEntries(
    Object.entries(value).map(([key, one]) => [key, replaceTag(one, from, into, tagKeys.includes(key))]),
  );
}

/** Returns `undefined` if `value` names both tags, because it may depend on the difference. */
function rewritten<T>(value: T, from: string, into: string): T | undefined {
  return isEqual(replaceTag(value, into, from), value) ? (replaceTag(value, from, into) as T) : undefined;
}

async function findConversations(tag: string) {
  const ids = new Set<string>();
  let isComplete = true;
  for (const folder of [{}, { spam: true }, { deleted: true }, { quarantine: true }]) {
    let cursor: string | undefined;
    do {
      const query = { ...folder, tag, status: "open,pending,snoozed,resolved", limit: 100, cursor };
      const page = await unwrap(api.GET("/v1/conversations", { params: { query } }));
      for (const { conversation } of page.conversations) ids.add(conversation);
      if (page.incomplete) isComplete = false;
      cursor = page.next_cursor ?? undefined;
    } while (cursor);
  }
  return { ids: [...ids], isComplete };
}

async function rewriteResource(kind: Kind, name: string, from: string, into: string) {
  const item = (await fetchResourceList(kind)).find((one) => one.name === name);
  const resource = item && rewritten<unknown>(item.resource, from, into);
  if (item && resource) await changeResources([{ kind, name, resource, expected_version: item.version }]);
}

async function rewriteView(id: string, from: string, into: string) {
  const view = (await unwrap(api.GET("/v1/views"))).views.find((one) => one.id === id);
  if (!view?.editable) return;
  const { tag, conditions } = view.filter;
  const next = rewritten({ tags: tag?.split(","), conditions: conditions && JSON.parse(conditions) }, from, into);
  if (!next) return;
  const filter = { ...view.filter };
  if (next.tags) filter.tag = next.tags.join(",");
  if (next.conditions) filter.conditions = JSON.stringify(next.conditions);
  const body = { name: view.name, shared: view.shared, filter };
  await unwrap(api.PUT("/v1/views/{view}", { params: { path: { view: id } }, body }));
}

/** Resolves to what is left. The tag is removed only if that is nothing. */
export async function mergeTag(tag: Item<"tag">, into: string, onProgress: (done: number, total: number) => void) {
  const from = tag.name;
  // Conversations come first. Otherwise the rules of the old tag would run for them again.
  const { ids, isComplete } = await findConversations(from);
  let failed = 0;
  for (let done = 0; done < ids.length; done += BATCH_SIZE) {
    onProgress(done, ids.length);
    const update = { add_tags: [into], remove_tags: [from] };
    const body = { conversations: ids.slice(done, done + BATCH_SIZE), update };
    const { results } = await unwrap(api.POST("/v1/conversations/bulk", { body }));
    failed += results.filter(({ ok }) => !ok).length;
  }
  refreshLists();
  refresh({ queryKey: keys.conversations });
  const target = { kind: "tag", name: from } as const;
  for (const { kind, name, id } of await fetchDependents(target)) {
    const resourceKind = KINDS.find((one) => one === kind);
    try {
      if (kind === "view" && id) await rewriteView(id, from, into);
      else if (resourceKind && name) await rewriteResource(resourceKind, name, from, into);
    } catch (error) {
      if (!(error instanceof ApiError && error.code === "forbidden")) throw error;
    }
  }
  await refreshSettings();
  const settings = await fetchDependents(target);
  // Conversations that the user could not find still have the tag, so it must stay in the filters.
  const isArchived = !isComplete || !getSession().all_queues;
  const resource = isArchived ? { ...tag.resource, archived: true } : undefined;
  const isDone = !failed && !settings.length;
  if (isDone) await changeResources([{ ...target, resource, expected_version: tag.version }]);
  return { isDone, isArchived, failed, settings };
}
