import { type Conversation, type Schemas, unwrap, type WatchItems } from "@kaiwa/sdk";
import { api } from "./client";
import { cacheRows } from "./conversations";

export type ConversationPage = Schemas["ConversationPage"];

/** Fetches a page of `GET /v1/conversations`. Throws an `ApiError`. */
export function fetchPage(params: Record<string, string>): Promise<ConversationPage> {
  return unwrap(api.GET("/v1/conversations", { querySerializer: () => new URLSearchParams(params).toString() }));
}

function readPage(items: WatchItems): ConversationPage {
  const page = items.get("page") as Omit<ConversationPage, "conversations"> & { conversations: string[] };
  const conversations = page.conversations.flatMap((id) => (items.get(id) as Conversation | undefined) ?? []);
  cacheRows(conversations);
  return { ...page, conversations };
}

/** Returns the source of a watched first page of conversations, except for its query key. */
export const pageSource = (params: Record<string, string>) => ({
  topic: "conversations",
  params,
  read: readPage,
  fetch: () => fetchPage(params),
});
