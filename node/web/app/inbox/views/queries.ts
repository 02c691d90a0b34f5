import { useMemo } from "react";
import { useDraftedIds } from "@/conversation/drafts/drafts";
import { api, keys, queryClient, refresh, unwrap, useWatchedQuery, type WatchSource } from "@/data";
import { isMessageKey, t } from "@/i18n";
import { channelLabel } from "@/ui";
import { inOrder } from "@/ui/order";
import { splitList } from "../filters/filter";
import { useLayout } from "../layout";
import { useRecentIds } from "./recent";

const fetchViews = async () => (await unwrap(api.GET("/v1/views"))).views;

export type View = Awaited<ReturnType<typeof fetchViews>>[number];

const source: WatchSource<View[]> = {
  queryKey: keys.views,
  topic: "views",
  isUrgent: true,
  lingers: true,
  fetch: fetchViews,
  read: (items) =>
    (items.get("views") as View[]).map((view) => ({ ...view, count: items.get(view.id) as number | undefined })),
};

/** Adds Drafts and Recently viewed after Starred. The server cannot list them, because they are stored in the browser. */
function withBrowserViews(views: View[], drafted: string, recent: string): View[] {
  return views.flatMap((view) => {
    if (view.id !== "starred") return view;
    const { starred, ...rest } = view.filter;
    const listing = (id: string, name: string, ids: string, count?: number): View => ({
      ...view,
      id,
      name,
      filter: { ...rest, ids: ids || "none" },
      count,
      conversations: undefined,
    });
    return [
      view,
      listing("drafts", "Drafts", drafted, splitList(drafted).length),
      listing("recent", "Recently viewed", recent),
    ];
  });
}

/** Returns the user's views with live counts. */
export function useViews() {
  const { data, error, refetch } = useWatchedQuery(source);
  const [drafted, recent] = [useDraftedIds(), useRecentIds()];
  return {
    data: useMemo(() => data && withBrowserViews(data, drafted, recent), [data, drafted, recent]),
    error,
    refetch,
  };
}

export function groupOf({ kind, shared }: View) {
  if (kind !== "saved") return kind;
  return shared ? "shared" : "personal";
}

/** Returns a function that sorts a group of views in the order that the user has chosen. */
export function useViewOrder(): (group?: View[]) => View[] {
  const order = useLayout((layout) => layout.viewOrder);
  return (group = []) => (order?.length ? inOrder(group, order) : group);
}

export function viewName({ id, kind, name, filter }: View): string {
  const key = `inbox.view.${id}`;
  if (kind === "built_in" && isMessageKey(key)) return t(key);
  return kind === "channel" ? channelLabel(filter.channel ?? name) : name;
}

async function updateCache(change: (views: View[]) => View[]) {
  // A response or an update that is in flight predates the change.
  await queryClient.cancelQueries({ queryKey: keys.views });
  queryClient.setQueryData<View[]>(keys.views, (views = []) => change(views));
  refresh({ queryKey: keys.views });
}

/** Creates a view, or replaces the one with `id`. Throws an `ApiError`. */
export async function saveView(
  { name, filter, shared }: Pick<View, "name" | "filter" | "shared">,
  id?: string,
): Promise<View> {
  const body = { name, filter, shared };
  const saved = id
    ? await unwrap(api.PUT("/v1/views/{view}", { params: { path: { view: id } }, body }))
    : await unwrap(api.POST("/v1/views", { body }));
  await updateCache((views) => {
    const index = views.findIndex((view) => view.id === saved.id);
    return index < 0 ? [...views, saved] : views.with(index, saved);
  });
  return saved;
}

/** Deletes a saved view. Throws an `ApiError`. */
export async function deleteView(id: string): Promise<void> {
  await unwrap(api.DELETE("/v1/views/{view}", { params: { path: { view: id } } }));
  await updateCache((views) => views.filter((view) => view.id !== id));
}
