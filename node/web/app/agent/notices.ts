import { Emitter, readStored, type ServerFrame, writeStored } from "@kaiwa/sdk";
import { create } from "zustand";
import {
  type AgentState,
  api,
  conversationQuery,
  customerName,
  getConversation,
  getSession,
  onAgentFrame,
  queryClient,
  serverNow,
  storageKey,
  unwrap,
  useAgentState,
} from "@/data";
import { describePreview } from "@/data/callMarker";
import { isMessageKey, t } from "@/i18n";
import { isOwnChange } from "./ownChanges";

const NOTICES_MAX = 50;
/** How closely an assignment follows the end of a snooze that caused it. */
const WAKE_MS = 5000;
const WAKE_ENTRIES = 10;

/** An item of the notification list. */
export interface Notice {
  id: string;
  kind: "assigned" | "unassigned" | "missed" | "status" | "mention" | "undelivered";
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
  // The server limits unread mentions, and lists them again until they are read.
  save(
    newest.filter(
      ({ kind, isRead }, index) => index < NOTICES_MAX || (!isRead && ["mention", "undelivered"].includes(kind)),
    ),
  );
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

/** Notifies the user, who may have moved on to another conversation, that a draft is back in the composer. */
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

export const notSentTitle = (conversation: string) =>
  t("agent.notice.sendFailed", { name: nameIn(useAgentState.getState(), conversation) });

/** Returns whether a snooze ended at `at_ms`, among the entries up to `lastSeq`. */
async function wokeAt(conversation: string, lastSeq: number, at_ms: number): Promise<boolean> {
  const params = { path: { conversation }, query: { after: Math.max(0, lastSeq - WAKE_ENTRIES) } };
  const { entries } = await unwrap(api.GET("/v1/conversations/{conversation}/entries", { params }));
  return entries.some(
    ({ content, at_ms: at }) =>
      Math.abs(at_ms - at) < WAKE_MS &&
      "change" in content &&
      content.change.field === "snoozed_until_ms" &&
      !content.change.value,
  );
}

/** The last offer that was accepted in any tab. Its assignment follows. */
let accepted: string | undefined;

async function report(frame: Extract<ServerFrame, { agent_seq: number }>, before: AgentState): Promise<void> {
  const conversation = "conversation" in frame ? frame.conversation : "";
  const name = nameIn(before, conversation);
  const add = (kind: Notice["kind"], title: string, more?: Partial<Notice>) =>
    addNotice({ id: `${kind}:${frame.agent_seq}`, kind, at_ms: frame.at_ms, title, ...more });

  if (frame.type === "offer_ended" || frame.type === "invitation_ended") {
    if (frame.outcome === "accepted" && frame.type === "offer_ended") accepted = `${conversation}:${frame.epoch}`;
    if (frame.outcome === "expired") add("missed", t("agent.notice.missed", { name }));
  } else if (frame.type === "assigned") {
    const wasOffered =
      accepted === `${conversation}:${frame.epoch}` ||
      before.offers.some((offer) => offer.conversation === conversation);
    if (wasOffered || isOwnChange(conversation)) return;
    const view = await queryClient.fetchQuery(conversationQuery(conversation)).catch(() => undefined);
    // The first assignee of an outbound call placed it.
    if (view?.attributes?.["token.callee"] && frame.epoch === 1) return;
    const woke = view && (await wokeAt(conversation, view.last_seq, frame.at_ms).catch(() => false));
    add("assigned", t(woke ? "agent.notice.woke" : "agent.notice.assigned", { name: customerName(view ?? frame) }), {
      conversation,
      detail: view?.subject ?? describePreview(view?.preview),
    });
  } else if (frame.type === "unassigned") {
    markNoticesRead((notice) => notice.kind === "assigned" && notice.conversation === conversation);
    if (["closed", "transferred", "scheduled", "signed_out"].includes(frame.reason) || isOwnChange(conversation))
      return;
    const reason = `agent.notice.reason.${frame.reason}`;
    add("unassigned", t("agent.notice.unassigned", { name }), { detail: isMessageKey(reason) ? t(reason) : undefined });
  } else if (frame.type === "left_as") {
    if (frame.why === "removed") add("unassigned", t("agent.notice.removed", { name }));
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
  if ("agent_seq" in frame) void report(frame, before);
  if (frame.type === "read" && "agent" in frame.reader && frame.reader.agent === getSession().agent) {
    markNoticesRead(({ kind, conversation }) => kind === "assigned" && conversation === frame.conversation);
  }
});
