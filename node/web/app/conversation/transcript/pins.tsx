import type { Conversation } from "@kaiwa/sdk";
import { BellRing, Pin, PinOff, X } from "lucide-react";
import { api, unwrap, useCan, useConversation, useSession } from "@/data";
import { t } from "@/i18n";
import { formatDateTime, IconButton, MenuItem, useNow } from "@/ui";
import { accessTo } from "../access";
import { attempt } from "../operations";
import { pathOf } from "../queries";
import { excerptOf } from "./chat/model";
import { withoutMarkup } from "./Markdown";
import { isInbound, isUnsent, pendingReminders } from "./rows";
import styles from "./Transcript.module.css";
import type { Row } from "./types";

const EXCERPT_CHARS = 300;

function useCanPin(conversation: string): boolean {
  const session = useSession();
  const current = useConversation(conversation).data;
  const handles = useCan("conversations:handle");
  return Boolean(handles && current && !current.merged_into && accessTo(current, session).canNote);
}

function setPinned({ entry: { conversation, seq } }: Row, pinned: boolean) {
  const request = { params: { path: { conversation, seq } }, body: { pinned } };
  return attempt(() => unwrap(api.POST("/v1/conversations/{conversation}/entries/{seq}/pin", request)));
}

/** Returns the menu item that pins or unpins a row's message, if the user can. */
export function usePinItem(row: Row) {
  const canPin = useCanPin(row.entry.conversation);
  if (!canPin || isUnsent(row) || !["message", "note", "file"].includes(row.entry.content.kind)) return null;
  return (
    <MenuItem icon={row.isPinned ? PinOff : Pin} onAction={() => setPinned(row, !row.isPinned)}>
      {t(row.isPinned ? "conversation.pinned.remove" : "conversation.pinned.add")}
    </MenuItem>
  );
}

function lineOf(row: Row): string {
  const text = excerptOf(row).slice(0, EXCERPT_CHARS);
  return isInbound(row.entry) ? text : withoutMarkup(text);
}

interface PinnedProps {
  conversation: Conversation;
  rows: Row[];
  onReveal: (row: Row) => void;
}

/** The user's pending reminders and the team's pinned messages, above the transcript. */
export function Pinned({ conversation, rows, onReveal }: PinnedProps) {
  const canPin = useCanPin(conversation.conversation);
  const reminders = pendingReminders(rows, useSession().agent, useNow());
  const pins = rows.filter((row) => row.isPinned && !isUnsent(row));
  if (!reminders.length && !pins.length) return null;
  function cancel(remind_at_ms: number) {
    const request = { params: pathOf(conversation), body: { remind_at_ms, canceled: true } };
    return attempt(() => unwrap(api.POST("/v1/conversations/{conversation}/reminders", request)));
  }
  return (
    <ul className={styles.pinned} aria-label={t("conversation.pinned.label")}>
      {reminders.map(({ remind_at_ms, of }) => {
        const note = rows.find((row) => row.entry.seq === of && !isUnsent(row));
        const time = t("conversation.remind.pending", { time: formatDateTime(remind_at_ms) });
        return (
          <li key={remind_at_ms}>
            <BellRing size={14} />
            <span>{note ? `${time} · ${lineOf(note)}` : time}</span>
            <IconButton
              icon={X}
              size="sm"
              label={t("conversation.remind.cancel")}
              onPress={() => cancel(remind_at_ms)}
            />
          </li>
        );
      })}
      {pins.map((row) => (
        <li key={row.entry.seq}>
          <Pin size={14} />
          <button type="button" dir="auto" onClick={() => onReveal(row)}>
            {lineOf(row).trim() || formatDateTime(row.entry.at_ms)}
          </button>
          {canPin && (
            <IconButton
              icon={PinOff}
              size="sm"
              label={t("conversation.pinned.remove")}
              onPress={() => setPinned(row, false)}
            />
          )}
        </li>
      ))}
    </ul>
  );
}
