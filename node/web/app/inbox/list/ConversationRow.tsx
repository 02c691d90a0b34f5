import type { Conversation } from "@kaiwa/sdk";
import clsx from "clsx";
import { AlarmClock, Lock, Reply } from "lucide-react";
import { type MouseEvent, memo } from "react";
import { CallBadge, callStateOf } from "@/conversation/CallBadge";
import { useHasDraft } from "@/conversation/drafts/drafts";
import { mostUrgentTarget, SlaCountdown } from "@/conversation/SlaCountdown";
import { customerName, referenceOf, useSession } from "@/data";
import { describePreview } from "@/data/callMarker";
import { t } from "@/i18n";
import {
  Avatar,
  Badge,
  channelLabel,
  Identifier,
  PriorityIcon,
  priorityLabel,
  priorityLevel,
  RelativeTime,
  StatusBadge,
  Tag,
} from "@/ui";
import styles from "./Row.module.css";

/** The server's mark for content that is not text, such as `[image]` or `[location] Soho Studio`. */
const CONTENT_MARK = /^\[(image|video|audio|document|sticker|location|contact|order|form|link|unsupported)\](?:\s+|$)/;

function previewText(text: string): string {
  const [mark, kind] = CONTENT_MARK.exec(text) ?? [];
  return mark ? [t("inbox.row.content", { kind }), text.slice(mark.length)].filter(Boolean).join(" · ") : text;
}

function Preview({ conversation }: { conversation: Conversation }) {
  const hasDraft = useHasDraft(conversation.conversation);
  const { preview } = conversation;
  return (
    <>
      {hasDraft && <span className={styles.draft}>{t("inbox.row.draft")}</span>}
      {preview?.from === "staff" && <Reply size={13} role="img" aria-label={t("inbox.row.reply")} />}
      {preview?.from === "note" && (
        <Lock size={12} role="img" aria-label={t("inbox.row.note")} className={styles.note} />
      )}
      <span className={clsx("truncate", styles.grow, !conversation.subject && styles.subject)}>
        {previewText(describePreview(preview) ?? "")}
      </span>
    </>
  );
}

/** The most important fact about a conversation's state. An ordinary open conversation has none. */
function State({ conversation }: { conversation: Conversation }) {
  const me = useSession().agent;
  const { status, spam, quarantine, live, phase, snoozed_until_ms: until, participants } = conversation;
  const role = participants?.find(({ agent }) => agent === me)?.role;
  if (role) return <Badge tone="accent">{t(`conversation.role.${role}`)}</Badge>;
  if (spam) return <Badge tone="danger">{t("inbox.view.spam")}</Badge>;
  if (quarantine) return <Badge tone="warning">{t("inbox.row.quarantine", { reason: quarantine })}</Badge>;
  if (callStateOf(conversation)) return <CallBadge conversation={conversation} />;
  if (live && (phase === "waiting" || phase === "offered"))
    return <Badge tone="warning">{t(`inbox.row.${phase}`)}</Badge>;
  if (status === "snoozed" && until)
    return (
      <Badge icon={AlarmClock}>
        <RelativeTime at={until} />
      </Badge>
    );
  return status !== "open" && <StatusBadge status={status} />;
}

interface ConversationRowProps {
  conversation: Conversation;
  isCurrent: boolean;
  isSelected: boolean;
  /** Shows the age of the conversation instead of the time since its last activity. */
  showStart: boolean;
  onOpen: (conversation: Conversation) => void;
  /** Absent for users who cannot change conversations. */
  onToggle?: (id: string, isRange: boolean) => void;
}

export const ConversationRow = memo(function ConversationRow({
  conversation,
  isCurrent,
  isSelected,
  showStart,
  onOpen,
  onToggle,
}: ConversationRowProps) {
  const { conversation: id, number, channel, subject, priority, started_at_ms, assignee_name: assignee } = conversation;
  const name = customerName(conversation);
  const me = useSession().agent;
  const slaTarget = mostUrgentTarget(conversation);
  const isUnread = Boolean(conversation.unread) && (conversation.assignee ?? me) === me && !isCurrent;

  // The `href` is the permalink, for copying and new tabs. A plain click stays in the current view.
  function click(event: MouseEvent) {
    if (event.ctrlKey || event.metaKey || event.altKey) return;
    event.preventDefault();
    if (event.shiftKey && onToggle) onToggle(id, true);
    else onOpen(conversation);
  }

  return (
    <div
      className={clsx(
        styles.row,
        isCurrent && styles.current,
        isSelected && styles.selected,
        isUnread && styles.unread,
      )}
    >
      <a
        href={`/conversations/${referenceOf(conversation)}`}
        aria-current={isCurrent || undefined}
        className={styles.link}
        onClick={click}
      >
        <span className={styles.avatar}>
          <Avatar name={name} channel={channel} />
        </span>
        <span className={styles.content}>
          <span className={styles.line}>
            <span className={clsx("truncate", styles.name)}>
              <Identifier>{name}</Identifier>
            </span>
            <span className={styles.tags} title={conversation.tags?.join(", ")}>
              {conversation.tags?.map((tag) => (
                <Tag key={tag} className={styles.tag}>
                  {tag}
                </Tag>
              ))}
            </span>
            <span className="sr-only">
              {subject && channelLabel(channel)} {isUnread && t("inbox.row.unread")}
            </span>
            {priority != null && priorityLevel(priority) !== "normal" && (
              <span
                role="img"
                className={styles.icon}
                title={t("inbox.row.priority", { priority: priorityLabel(priority) })}
              >
                <PriorityIcon priority={priority} size={14} />
              </span>
            )}
            <RelativeTime
              compact
              at={showStart ? started_at_ms : (conversation.updated_at_ms ?? started_at_ms)}
              className={styles.time}
            />
          </span>
          <span className={styles.line}>
            <span className={clsx("truncate", styles.grow, subject ? styles.subject : styles.channel)}>
              {subject || channelLabel(channel)}
            </span>
            {slaTarget && <SlaCountdown target={slaTarget} />}
          </span>
          <span className={styles.line}>
            <Preview conversation={conversation} />
            <State conversation={conversation} />
            {assignee && (
              <span role="img" className={styles.icon} title={t("inbox.row.assignee", { name: assignee })}>
                <Avatar name={assignee} size="xs" kind={conversation.with_bot ? "bot" : "person"} />
              </span>
            )}
          </span>
        </span>
      </a>
      {onToggle && (
        <label className={styles.select}>
          <input
            type="checkbox"
            aria-label={t("inbox.row.select", { name, number: String(number) })}
            checked={isSelected}
            onChange={({ nativeEvent }) => onToggle(id, "shiftKey" in nativeEvent && nativeEvent.shiftKey === true)}
          />
        </label>
      )}
    </div>
  );
});
