import type { Conversation, ConversationUpdate } from "@kaiwa/sdk";
import { create } from "zustand";

export type BulkAction =
  "assign" | "unassign" | "update" | "snooze" | "resolve" | "reopen" | "release" | "spam" | "restore";

export interface Change {
  /** The state before the update. */
  conversation: Conversation;
  update: ConversationUpdate;
}

export type Outcome = Change & { error?: unknown };

interface BulkState {
  progress?: { done: number; total: number };
  /** The result of the last run, if any conversation failed. */
  report?: { action: BulkAction; outcomes: Outcome[] };
}

export const useBulk = create<BulkState>(() => ({}));
