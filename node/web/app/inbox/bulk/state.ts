import type { Conversation, ConversationUpdate } from "@kaiwa/sdk";
import { create } from "zustand";
import type { Selection } from "./useSelection";

export type MessageKind = "reply" | "note";

export type BulkAction =
  | "assign"
  | "unassign"
  | "update"
  | "snooze"
  | "resolve"
  | "reopen"
  | "release"
  | "spam"
  | "delete"
  | "restore"
  | "macro"
  | "merge"
  | "star"
  | "unstar"
  | MessageKind;

export interface Change {
  /** The state before the update. */
  conversation: Conversation;
  update: ConversationUpdate;
  /** What the bulk API cannot do. It follows the update, which is usually empty, and has no Undo. */
  request?: { send: () => Promise<unknown>; setsAside?: boolean };
}

export type Outcome = Change & { error?: unknown };

export interface BulkDialogProps {
  conversations: Conversation[];
  selection: Selection;
}

export interface BulkReport {
  action: BulkAction;
  outcomes: Outcome[];
  selection?: Selection;
}

interface BulkState {
  progress?: { done: number; total: number };
  /** The results of the runs in which a conversation failed, oldest first. */
  reports: BulkReport[];
  /** Whether a list, which shows the reports, is on screen. */
  hasList?: boolean;
  /** The open dialog. It keeps its conversations, even if they leave the list while the user is writing. */
  dialog?: BulkDialogProps & { kind: MessageKind | "macro" | "merge" };
}

export const useBulk = create<BulkState>(() => ({ reports: [] }));

export const isMessage = (action: BulkAction) => action === "reply" || action === "note";

export const closeDialog = () => useBulk.setState({ dialog: undefined });

/** The text of a reply or note to several conversations. It is kept until all of them have it. */
export const useBulkTexts = create<Record<MessageKind, string>>(() => ({ reply: "", note: "" }));
