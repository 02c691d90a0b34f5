import type { TranscriptEntry } from "@kaiwa/sdk";
import { useEffect } from "react";
import {
  customerName,
  errorMessage,
  getConversation,
  onFrame,
  readCursor,
  serverNow,
  type UnsentMessage,
  useAgentState,
  useTranscripts,
  useUnsent,
} from "@/data";
import { parseBody } from "@/data/body";
import { t } from "@/i18n";
import { setTitleBadge, toast } from "@/ui";
import { notifyDesktop, playSound } from "./alerts";
import { syncMentions } from "./mentions";
import { markNoticesRead, type Notice, noticeAdded, notSentTitle, useNotices } from "./notices";
import { trackOwnChanges } from "./ownChanges";
import { setStatus } from "./status";

/** Older events are being caught up on, and make no sound. */
const FRESH_MS = 15_000;

type Open = (conversation: string) => void;

const isFromCustomer = ({ content }: TranscriptEntry) =>
  (content.kind === "message" || (content.kind === "file" && content.name !== "mail.eml")) &&
  content.author?.role === "customer";

function updateTitle(): void {
  const { offers, active } = useAgentState.getState();
  let count = offers.length + useUnsent.getState().filter(({ state }) => state === "failed").length;
  // A new assignment is counted through its unread messages.
  count += useNotices.getState().filter(({ isRead, kind }) => !isRead && kind !== "assigned").length;
  for (const conversation of Object.values(active)) {
    const entries = useTranscripts.getState()[conversation.conversation]?.entries ?? [];
    const cursor = readCursor(conversation);
    count += entries.slice(entries.findLastIndex(({ seq }) => seq <= cursor) + 1).filter(isFromCustomer).length;
  }
  setTitleBadge(count);
}

function announceNotice({ id, kind, at_ms, title, detail, conversation }: Notice, open: Open): void {
  const run = () => {
    markNoticesRead((notice) => notice.id === id);
    if (conversation) open(conversation);
  };
  if (kind === "status") {
    toast(title, {
      description: detail,
      action: { label: t("agent.status.goOnline"), run: () => setStatus({ state: "available" }) },
    });
  } else if (serverNow() - at_ms > FRESH_MS) {
    return;
  } else if (kind !== "missed" && (kind !== "assigned" || getConversation(conversation ?? "")?.live)) {
    const show = kind === "undelivered" ? toast.error : toast;
    show(title, {
      description: kind === "undelivered" ? detail : undefined,
      action: conversation ? { label: t("agent.notice.open"), run } : undefined,
    });
  }
  playSound("chime");
  notifyDesktop(title, { tag: id, body: detail }, run);
}

function announceMessage(entry: TranscriptEntry, open: Open): void {
  const { conversation: id, content } = entry;
  const conversation = useAgentState.getState().active[id];
  const isNew = useTranscripts.getState()[id]?.isLoaded && serverNow() - entry.at_ms < FRESH_MS;
  if (!conversation || !isNew || !isFromCustomer(entry)) return;
  if (document.hasFocus() && location.pathname.endsWith(`/${conversation.number}`)) return;
  playSound("chime");
  const body = content.kind === "message" ? parseBody(content.body).text : t("agent.notice.file");
  notifyDesktop(customerName(getConversation(id) ?? conversation), { tag: id, body }, () => open(id));
}

/** The bell lists failed messages, and an open transcript shows its own. */
function announceFailures(messages: UnsentMessage[], before: UnsentMessage[], open: Open): void {
  for (const { id, conversation, state, error } of messages) {
    if (state !== "failed" || !before.some((old) => old.id === id && old.state === "sending")) continue;
    if (!document.hidden && location.pathname.endsWith(`/${getConversation(conversation)?.number}`)) continue;
    const [title, detail] = [notSentTitle(conversation), errorMessage(error)];
    announceNotice({ id, kind: "undelivered", at_ms: serverNow(), title, detail, conversation }, open);
  }
}

/** Announces notifications and customers' messages, and counts the unread ones in the tab's title. Use it once. */
export function useAttention(open: Open): void {
  useEffect(() => {
    const stops = [
      trackOwnChanges(),
      syncMentions(),
      useUnsent.subscribe((messages, before) => announceFailures(messages, before, open)),
      noticeAdded.subscribe((notice) => announceNotice(notice, open)),
      onFrame((frame) => frame.type === "entry" && announceMessage(frame, open)),
      ...[useAgentState, useNotices, useTranscripts, useUnsent].map((store) => store.subscribe(updateTitle)),
    ];
    updateTitle();
    return () => {
      for (const stop of stops) stop();
    };
  }, [open]);
}
