import type { TranscriptEntry } from "@kaiwa/sdk";
import { useRouter } from "@tanstack/react-router";
import { useEffect } from "react";
import { customerName, getConversation, onFrame, readCursor, serverNow, useAgentState, useTranscripts } from "@/data";
import { parseBody } from "@/data/body";
import { t } from "@/i18n";
import { setTitleBadge, toast } from "@/ui";
import { notifyDesktop, playSound } from "./alerts";
import { markNoticesRead, type Notice, noticeAdded, restoreNotices, useNotices } from "./notices";
import { markRead, notificationAdded, type StaffNotification, useUnread, watchNotifications } from "./notifications";
import { trackOwnChanges } from "./ownChanges";
import { setStatus } from "./status";
import { endTemporaryStatus } from "./temporaryStatus";

/** Older events are being caught up on, and make no sound. */
const FRESH_MS = 15_000;

/** The kinds that can be frequent, and that the inbox's lists show anyway. */
const WITHOUT_TOAST: StaffNotification["kind"][] = [
  "waiting",
  "unattended",
  "followed",
  "snooze_ended",
  "sla_warning",
  "sla_breach",
];

type Open = (conversation: string) => void;

const isFromCustomer = ({ content }: TranscriptEntry) =>
  (content.kind === "message" || (content.kind === "file" && content.name !== "mail.eml")) &&
  content.author?.role === "customer";

function updateTitle(): void {
  const { offers, active } = useAgentState.getState();
  let count = offers.length;
  count += useNotices.getState().filter(({ isRead }) => !isRead).length;
  // These are counted through their unread messages.
  count += useUnread.getState().filter(({ kind }) => kind !== "assigned" && kind !== "reply").length;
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
  } else if (kind !== "missed") {
    const show = kind === "undelivered" ? toast.error : toast;
    show(title, {
      group: "notifications",
      description: kind === "undelivered" ? detail : undefined,
      action: conversation ? { label: t("agent.notice.open"), run } : undefined,
    });
  }
  playSound("chime");
  notifyDesktop(title, { tag: id, body: detail }, run);
}

function announceNotification(notification: StaffNotification, go: (path: string) => void): void {
  const { id, kind, at_ms, title, context, text, path, conversation } = notification;
  if (serverNow() - at_ms > FRESH_MS) return;
  const run = () => {
    markRead((other) => other.id === id);
    go(path);
  };
  const isFailure = kind.endsWith("_failed");
  const isQuiet = kind === "assigned" ? !getConversation(conversation ?? "")?.live : WITHOUT_TOAST.includes(kind);
  const body = [context, text].filter(Boolean).join("\n");
  if (!isQuiet) {
    const description =
      isFailure || kind === "reminder" ? [context, text].filter(Boolean).join(" · ") : (context ?? text ?? undefined);
    const action = { label: t("agent.notice.open"), run };
    (isFailure ? toast.error : toast)(title, { group: "notifications", description, action });
  }
  playSound("chime");
  // A push notification has the same tag, and replaces this one.
  notifyDesktop(title, { tag: conversation ?? String(id), body }, run);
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

/** Announces notifications and customers' messages, and counts the unread ones in the tab's title. Use it once. */
export function useAttention(open: Open): void {
  const router = useRouter();
  useEffect(() => {
    const go = (href: string) => void router.navigate({ href });
    // The service worker asks an open tab to show the page of a push notification.
    const onMessage = ({ data }: MessageEvent) => data?.type === "open" && go(data.path);
    navigator.serviceWorker?.addEventListener("message", onMessage);
    restoreNotices();
    const stops = [
      trackOwnChanges(),
      watchNotifications(),
      onFrame(endTemporaryStatus),
      notificationAdded.subscribe((notification) => announceNotification(notification, go)),
      () => navigator.serviceWorker?.removeEventListener("message", onMessage),
      noticeAdded.subscribe((notice) => announceNotice(notice, open)),
      onFrame((frame) => frame.type === "entry" && announceMessage(frame, open)),
      ...[useAgentState, useNotices, useTranscripts, useUnread].map((store) => store.subscribe(updateTitle)),
    ];
    updateTitle();
    return () => {
      for (const stop of stops) stop();
    };
  }, [open, router]);
}
