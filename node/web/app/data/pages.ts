import { type Conversation, type Schemas, unwrap, type WatchItems } from "@kaiwa/sdk";
import { api } from "./client";
import { cacheRows, withLaterChanges } from "./conversations";

export type ConversationPage = Schemas["ConversationPage"];

/** Fetches a page of `GET /v1/conversations`. Throws an `ApiError`. */
export function fetchPage(params: Record<string, string>): Promise<ConversationPage> {
  return unwrap(api.GET("/v1/conversations", { querySerializer: () => new URLSearchParams(params).toString() }));
}

/** A row can be older than the response to the user's change, which it must not undo on screen. */
function readPage(items: WatchItems, statuses?: string[]): ConversationPage {
  const page = items.get("page") as Omit<ConversationPage, "conversations"> & { conversations: string[] };
  const rows = page.conversations.flatMap((id) => (items.get(id) as Conversation | undefined) ?? []);
  cacheRows(rows);
  const conversations = rows.flatMap((row) => {
    const current = withLaterChanges(row);
    const hasLeft = statuses && current.status !== row.status && !statuses.includes(current.status ?? "");
    return hasLeft ? [] : [current];
  });
  return { ...page, conversations };
}

/** Returns the source of a watched first page of conversations, except for its query key. */
export const pageSource = (params: Record<string, string>) => ({
  topic: "conversations",
  params,
  read: (items: WatchItems) => readPage(items, params.status?.split(",")),
  fetch: () => fetchPage(params),
});
