import type { Conversation } from "@kaiwa/sdk";
import { useNavigate } from "@tanstack/react-router";
import {
  Activity,
  AlarmClock,
  ArrowLeftRight,
  Ban,
  Bell,
  BellOff,
  BellRing,
  Check,
  ClipboardCheck,
  Download,
  Ear,
  Eraser,
  Eye,
  Forward,
  Hourglass,
  Languages,
  Link,
  LogOut,
  type LucideIcon,
  Mail,
  MailOpen,
  Megaphone,
  Merge,
  MessageCircleQuestion,
  MessageSquareDot,
  NotebookPen,
  Paperclip,
  Pencil,
  Printer,
  RotateCcw,
  Search,
  ShieldAlert,
  ShieldCheck,
  Star,
  StarOff,
  Trash2,
  UserRoundCheck,
  UserRoundPen,
  UserRoundPlus,
  UsersRound,
} from "lucide-react";
import { accessTo, isLive } from "@/conversation/access";
import { claim, reopenToReply } from "@/conversation/claim";
import type { DialogName } from "@/conversation/dialogs/ConversationDialog";
import { waitForSends } from "@/conversation/drafts/pending";
import { setFollowing, useIsFollowing } from "@/conversation/following";
import { attempt, finishWrapUp, resolve, supervise, TO_TRASH, updateWithUndo } from "@/conversation/operations";
import { useChannelAccounts, useQueueResources } from "@/conversation/queries";
import { useConversationTranslation, useTranslator } from "@/conversation/transcript/translation";
import { setUnread, useKeptUnread } from "@/conversation/unread";
import { command, updateConversation, useCan, useSession, useTranscripts } from "@/data";
import { isMessageKey, t } from "@/i18n";
import type { Command } from "@/navigation/commands";
import { copyText, printPage, toast } from "@/ui";
import { setStarred, useIsStarred } from "../views/stars";

export type Overlay = DialogName | "snooze";
type ActionName = keyof typeof import("@/i18n/en/conversation.json") extends infer Key
  ? Key extends `action.${infer Name}`
    ? Name
    : never
  : never;

/** The candidates for the header's primary button, most important first. */
const PRIMARY: ActionName[] = [
  "finishWrapUp",
  "accept",
  "leave",
  "release",
  "notSpam",
  "restore",
  "reopen",
  "claim",
  "endChat",
  "endCall",
  "resolve",
];

function keywordsOf(name: ActionName): string | undefined {
  const key = `conversation.keywords.${name}`;
  return isMessageKey(key) ? t(key) : undefined;
}

/** Deleting an unresolved conversation also closes it, which is then the later entry. */
function wasResolvedBeforeDeletion(id: string): boolean {
  const latest = useTranscripts
    .getState()
    [id]?.entries.findLast(
      ({ content }) => content.kind === "closed" || (content.kind === "updated" && content.change.field === "deleted"),
    );
  return latest?.content.kind === "updated";
}

/** Returns the actions that the user can take now, as menu sections, and the most important one. */
export function useActions(current: Conversation, open: (overlay: Overlay) => void) {
  const access = accessTo(current, useSession());
  const reviews = useCan("quality:review", "quality:manage");
  const navigate = useNavigate();
  const accounts = useChannelAccounts().data ?? [];
  const hasDispositions = useQueueResources("disposition", current).length > 0;
  const { conversation, number, status, spam, deleted, quarantine, assignee } = current;
  const live = isLive(current);
  const readsContacts = useCan("contacts:read");
  const canErase = useCan("data:erase");
  const canRemind = useCan("conversations:handle") && access.canNote && !current.merged_into;
  const { canUpdate, canSupervise, isHost, role } = access;
  const isFollowing = useIsFollowing(conversation);
  const isStarred = useIsStarred(conversation);
  const translator = useTranslator();
  const isTranslated = Boolean(useConversationTranslation(current));
  const isResolved = status === "resolved";
  const canWork = canUpdate && !isResolved;
  const isKeptUnread = useKeptUnread((kept) => kept[conversation] !== undefined);
  const isCall = current.channel === "voice";

  const action = (name: ActionName, icon: LucideIcon, run: Overlay | (() => unknown), shortcut?: string): Command => ({
    id: `conversation.${name}`,
    label: t(`conversation.action.${name}`),
    group: t("conversation.title"),
    keywords: keywordsOf(name),
    icon,
    shortcut,
    run: () => (typeof run === "string" ? open(run) : attempt(run)),
  });
  const reopen = () => updateConversation(conversation, { status: "open" });
  const release = () => reopen().then(() => toast.success(t("conversation.done.released", { number })));
  const markPending = () => updateWithUndo(current, { status: "pending" }, t("conversation.done.pending", { number }));
  const markSpam = () => updateWithUndo(current, { spam: true }, t("conversation.done.spam", { number }));
  const moveToTrash = () => updateWithUndo(current, TO_TRASH, t("conversation.done.deleted", { number }));
  const restore = () =>
    isCall || wasResolvedBeforeDeletion(conversation) ? updateConversation(conversation, { deleted: false }) : reopen();
  const leave = () => waitForSends(current).then(() => command({ type: "leave", conversation }));
  const review = () => navigate({ href: `/quality/conversations/${conversation}` });
  const download = async (withNotes: boolean) =>
    (await import("@/conversation/transcript/download")).downloadTranscript(current, { withNotes });
  const copyLink = () => copyText(`${location.origin}/conversations/${number}`);

  const sections = [
    [
      access.isOffered && action("accept", Check, () => claim(current), "i"),
      access.canClaim && !access.isOffered && !isResolved && action("claim", UserRoundCheck, () => claim(current), "i"),
      access.canTakeOver && action("takeOver", UserRoundCheck, () => claim(current)),
      canWork && live && action(isCall ? "endCall" : "endChat", Check, "resolve", "e"),
      canWork && !live && action("resolve", Check, hasDispositions ? "resolve" : () => resolve(current), "e"),
      access.isWrappingUp &&
        action(
          "finishWrapUp",
          Check,
          hasDispositions && !current.disposition ? "resolve" : () => finishWrapUp(current),
          "e",
        ),
      canUpdate &&
        isResolved &&
        !spam &&
        !quarantine &&
        !isCall &&
        (current.merged_into
          ? action("unmerge", RotateCcw, reopen)
          : action("reopen", RotateCcw, () => reopenToReply(current))),
      canWork && status !== "open" && action(status === "snoozed" ? "unsnooze" : "markOpen", RotateCcw, reopen),
      canWork && status !== "pending" && action("pending", Hourglass, markPending, "w"),
      canWork && !isCall && action("snooze", AlarmClock, "snooze", "s"),
      canRemind && action("remind", BellRing, "remind"),
      !isResolved && !isKeptUnread && action("markUnread", MessageSquareDot, () => setUnread([current], true), "u"),
      !isResolved && isKeptUnread && action("markRead", MailOpen, () => setUnread([current], false), "u"),
    ],
    [
      canWork && action("transfer", Forward, "transfer", "a"),
      isHost && action("consult", MessageCircleQuestion, "consult"),
      isHost && action("conference", UsersRound, "conference"),
      (isHost || canSupervise) && accounts.length > 0 && action("external", UserRoundPlus, "external"),
      canSupervise && role !== "monitor" && action("monitor", Eye, () => supervise(current, "monitor")),
      canSupervise && role !== "whisper" && action("whisper", Ear, () => supervise(current, "whisper")),
      canSupervise && role !== "barge" && action("barge", Megaphone, () => supervise(current, "barge")),
      role && action("leave", LogOut, leave),
    ],
    [
      canUpdate && action("subject", Pencil, "subject"),
      canUpdate && action("summary", NotebookPen, "summary"),
      canWork &&
        access.canActAsAssignee &&
        !isCall &&
        accounts.length > 0 &&
        action("channel", ArrowLeftRight, "channel"),
      canUpdate && !current.merged_into && action("merge", Merge, "merge"),
      canUpdate &&
        readsContacts &&
        !current.merged_into &&
        (isResolved || !isCall) &&
        action("customer", UserRoundPen, "customer"),
      readsContacts && action("mergeContact", UsersRound, "mergeContact"),
    ],
    [
      reviews && isResolved && assignee && action("review", ClipboardCheck, review),
      isStarred
        ? action("unstar", StarOff, () => setStarred(conversation, false), "*")
        : action("star", Star, () => setStarred(conversation, true), "*"),
      isFollowing
        ? action("unfollow", BellOff, () => setFollowing(conversation, false))
        : action("follow", Bell, () => setFollowing(conversation, true)),
      action("find", Search, "find", "shift+f"),
      translator &&
        action(isTranslated ? "untranslate" : "translate", Languages, () =>
          translator.setConversation(conversation, !isTranslated),
        ),
      action("copyLink", Link, copyLink),
      canUpdate && accounts.some(({ email }) => email) && action("emailTranscript", Mail, "emailTranscript"),
      action("print", Printer, () => printPage()),
      action("printWithNotes", Printer, () => printPage({ withNotes: true })),
      action("download", Download, () => download(false)),
      action("downloadWithNotes", Download, () => download(true)),
      action("downloadFiles", Paperclip, "downloadFiles"),
      !live && accounts.length > 0 && action("health", Activity, "health"),
    ],
    [
      canUpdate && quarantine && action("release", ShieldCheck, release),
      canUpdate && !spam && action("spam", ShieldAlert, live && !isResolved ? "spam" : markSpam),
      canUpdate && !spam && readsContacts && action("spamAndBlock", Ban, "spamAndBlock"),
      canUpdate && spam && !deleted && action("notSpam", ShieldCheck, reopen),
      readsContacts && action("block", Ban, "block"),
      canUpdate && !deleted && action("delete", Trash2, live && !isResolved ? "delete" : moveToTrash),
      canUpdate && deleted && action("restore", RotateCcw, restore),
      canErase && deleted && action("erase", Eraser, "erase"),
    ],
  ].map((section) => section.flatMap((item) => item || []));

  const find = (name: ActionName) => sections.flat().find(({ id }) => id === `conversation.${name}`);
  // A supervisor who opens a colleague's chat wants to watch it rather than end it.
  const primary =
    (live && !role && find("monitor")) ||
    (!access.canReply && !role && !canSupervise && find("takeOver")) ||
    PRIMARY.map(find).find(Boolean);
  return {
    sections,
    primary,
    isStarred,
    star: find(isStarred ? "unstar" : "star"),
    snooze: find("snooze"),
    unsnooze: find("unsnooze"),
    transfer: find("transfer"),
    end: find(isCall ? "endCall" : "endChat"),
  };
}
