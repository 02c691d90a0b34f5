import { Emitter, readStored, type ServerFrame, writeStored } from "@kaiwa/sdk";
import { create } from "zustand";
import {
  type AgentState,
  actorName,
  api,
  customerName,
  getConversation,
  getNames,
  getSession,
  onAgentFrame,
  serverNow,
  storageKey,
  unwrap,
  useAgentState,
} from "@/data";
import { isMessageKey, t } from "@/i18n";
import { isOwnChange } from "./ownChanges";

const NOTICES_MAX = 50;
/** How far back in a transcript to look for an assignment that has just happened. */
const RECENT_ENTRIES = 20;

/** Something that happened in this tab. The bell lists it among the notifications that the server keeps. */
export interface Notice {
  id: string;
  kind: "unassigned" | "missed" | "status" | "undelivered";
  at_ms: number;
  title: string;
  detail?: string;
  /** The conversation to open, if the user can probably still see it. */
  conversation?: string;
  isRead?: boolean;
}

/** The tab's notifications, newest first. They survive a reload. */
export const useNotices = create<Notice[]>(() => []);
/** Emits each new notification. */
export const noticeAdded = new Emitter<[Notice]>();

function save(notices: Notice[]): void {
  writeStored(storageKey("notices"), notices);
  useNotices.setState(notices, true);
}

/** Adds a notification, unless one with its ID exists. */
export function addNotice(notice: Notice): void {
  const notices = useNotices.getState();
  if (notices.some(({ id }) => id === notice.id)) return;
  const newest = [notice, ...notices].sort((a, b) => b.at_ms - a.at_ms);
  save(newest.slice(0, NOTICES_MAX));
  noticeAdded.emit(notice);
}

export function markNoticesRead(matches: (notice: Notice) => boolean): void {
  const notices = useNotices.getState();
  if (!notices.some((notice) => !notice.isRead && matches(notice))) return;
  save(notices.map((notice) => (matches(notice) ? { ...notice, isRead: true } : notice)));
}

function nameIn({ active }: AgentState, id: string): string {
  const known = getConversation(id) ?? active[id];
  return known ? customerName(known) : t("agent.customer");
}

/** Notifies the user, who may have moved on to another conversation, that a message was not sent. */
export function reportNotSent(conversation: string, detail: string): void {
  const at_ms = serverNow();
  addNotice({
    id: `unsent:${conversation}:${at_ms}`,
    kind: "undelivered",
    at_ms,
    title: notSentTitle(conversation),
    detail,
    conversation,
  });
}

const notSentTitle = (conversation: string) =>
  t("agent.notice.sendFailed", { name: nameIn(useAgentState.getState(), conversation) });

/** Says who reassigned a conversation, if the user can still read it. The frame does not say. */
async function describeReassignment(conversation: string): Promise<string | undefined> {
  const path = { conversation };
  const now = await unwrap(api.GET("/v1/conversations/{conversation}", { params: { path } }));
  const name = now.assignee_name;
  if (!name || now.assignee === getSession().agent) return undefined;
  const params = { path, query: { after: Math.max(0, now.last_seq - RECENT_ENTRIES) } };
  const { entries } = await unwrap(api.GET("/v1/conversations/{conversation}/entries", { params }));
  const actor = entries.findLast(({ content }) => content.kind === "joined" || content.kind === "took_over")?.by;
  if (!actor) return undefined;
  const by = actorName(actor, getNames(), "");
  return t(by === name ? "agent.notice.takenOver" : "agent.notice.reassignedBy", { by, name });
}

function report(frame: Extract<ServerFrame, { agent_seq: number }>, before: AgentState): void {
  const conversation = "conversation" in frame ? frame.conversation : "";
  const name = nameIn(before, conversation);
  const add = (kind: Notice["kind"], title: string, more?: Partial<Notice>) =>
    addNotice({ id: `${kind}:${frame.agent_seq}`, kind, at_ms: frame.at_ms, title, ...more });

  if (frame.type === "offer_ended" || frame.type === "invitation_ended") {
    if (frame.outcome === "expired") add("missed", t("agent.notice.missed", { name }));
  } else if (frame.type === "unassigned") {
    if (
      ["closed", "transferred", "scheduled", "signed_out", "out_of_office"].includes(frame.reason) ||
      isOwnChange(conversation)
    )
      return;
    const reason = `agent.notice.reason.${frame.reason}`;
    const notify = (detail = isMessageKey(reason) ? t(reason) : undefined) =>
      add("unassigned", t("agent.notice.unassigned", { name }), { detail });
    if (frame.reason === "reassigned") void describeReassignment(conversation).then(notify, () => notify());
    else notify();
  } else if (frame.type === "left_as") {
    if (frame.reason === "removed") add("unassigned", t("agent.notice.removed", { name }));
  } else if (frame.type === "presence" || frame.type === "snapshot") {
    const [was, now] = [before.presence, frame.presence];
    if (now === "offline" && typeof was === "object" && "disconnected" in was) {
      add("status", t("agent.notice.offline"), { detail: t("agent.notice.offline.detail") });
    } else if (was === "available" && typeof now === "object" && "away" in now && now.away === "offer_timeouts") {
      add("status", t("agent.notice.away"), { detail: t("agent.notice.away.detail") });
    } else if (now === "available") {
      markNoticesRead(({ kind }) => kind === "status");
    }
  }
  if (frame.type !== "snapshot") return;
  // A snapshot replaces the notifications that the server no longer has.
  for (const [id, { agent }] of Object.entries(before.active)) {
    if (agent !== getSession().agent || frame.conversations.some((view) => view.conversation === id)) continue;
    add("unassigned", t("agent.notice.unassigned", { name: nameIn(before, id) }), { id: `${id}:${frame.agent_seq}` });
  }
}

let isRestored = false;

/** Loads the notifications from before a reload, once. The session must be loaded. */
export function restoreNotices(): void {
  if (!isRestored) useNotices.setState(readStored<Notice[]>(storageKey("notices")) ?? [], true);
  isRestored = true;
}

onAgentFrame((frame, before) => {
  restoreNotices();
  if ("agent_seq" in frame) report(frame, before);
});
