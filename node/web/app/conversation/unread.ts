import type { Conversation } from "@kaiwa/sdk";
import { create } from "zustand";
import { ApiError, api, refreshLists, unwrap } from "@/data";
import { seenUntil } from "./unseen";

/** The API's limit. */
const BATCH_SIZE = 200;

/**
 * The conversations that the user marked as unread while they were open, with the last entry that had been seen. They
 * stay unread until they are opened again, or a new message is shown.
 */
export const useKeptUnread = create<Record<string, number | undefined>>(() => ({}));

/** Marks conversations as read or unread for the user alone. Sends no read receipt. Throws the first failure. */
export async function setUnread(conversations: Conversation[], unread: boolean): Promise<void> {
  const ids = conversations.map(({ conversation }) => conversation);
  const keep = (id: string, isKept: boolean) =>
    seenUntil.has(id) && useKeptUnread.setState({ [id]: isKept ? seenUntil.get(id) : undefined });
  for (const id of ids) keep(id, unread);
  const failures = [];
  try {
    while (ids.length) {
      const body = { conversations: ids.splice(0, BATCH_SIZE), unread };
      const { results } = await unwrap(api.POST("/v1/conversations/unread", { body }));
      failures.push(...results.filter(({ ok }) => !ok));
    }
  } catch (error) {
    for (const { conversation } of conversations) keep(conversation, false);
    throw error;
  } finally {
    refreshLists();
  }
  for (const { conversation } of failures) keep(conversation, false);
  if (failures[0]?.error) throw new ApiError(failures[0].error);
}
