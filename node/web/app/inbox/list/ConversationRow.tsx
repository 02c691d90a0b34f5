import type { Conversation } from "@kaiwa/sdk";
import clsx from "clsx";
import { memo } from "react";
import { mostUrgentTarget, SlaCountdown } from "@/conversation/SlaCountdown";
import { customerName, serverNow, useNames } from "@/data";
import { shownChannel } from "@/data/callMarker";
import { t } from "@/i18n";
import {
  Avatar,
  channelLabel,
  Identifier,
  PriorityIcon,
  priorityLabel,
  priorityLevel,
  RelativeTime,
  useNow,
} from "@/ui";
import styles from "./Row.module.css";
import { activeAt, Preview, type RowProps, StarToggle, State, Tags, UnreadToggle, useRow } from "./rowParts";

/** A deadline is near this long before it, or earlier if its policy already warns of it. */
const SLA_NEAR_MS = 15 * 60_000;

function Deadline({ conversation, isAlwaysShown }: { conversation: Conversation; isAlwaysShown: boolean }) {
  useNow();
  const target = mostUrgentTarget(conversation);
  if (!target) return null;
  const isNear = target.status !== "active" || Number(target.due_ms) - serverNow() <= SLA_NEAR_MS;
  return (isNear || isAlwaysShown) && <SlaCountdown target={target} />;
}

/** A conversation in the list. `sort` is the list's order, whose value the row shows. */
export const ConversationRow = memo(function ConversationRow({ sort, ...props }: RowProps & { sort: string }) {
  const { conversation, isCurrent, isSelected } = props;
  const { subject, priority, started_at_ms } = conversation;
  const channel = shownChannel(conversation);
  const assignee = useNames().assigneeName(conversation);
  const { isUnread, link, checkbox } = useRow(props);
  const sortedTime = { started: started_at_ms, updated: conversation.updated_at_ms }[sort];
  const name = customerName(conversation);
  return (
    <div
      className={clsx(
        styles.row,
        isCurrent && styles.current,
        isSelected && styles.selected,
        isUnread && styles.unread,
      )}
    >
      <a {...link} className={styles.link}>
        <span className={styles.avatar}>
          <Avatar name={name} channel={channel} />
        </span>
        <span className={styles.content}>
          <span className={styles.title} title={subject ?? undefined}>
            {subject || <Identifier>{name}</Identifier>}
          </span>
          <span className={styles.line}>
            <span className={clsx("truncate", subject && styles.name)}>
              {subject ? <Identifier>{name}</Identifier> : channelLabel(channel)}
            </span>
            <Tags conversation={conversation} />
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
            {assignee && (
              <span role="img" className={styles.icon} title={t("inbox.row.assignee", { name: assignee })}>
                <Avatar name={assignee} size="xs" kind={conversation.with_bot ? "bot" : "person"} />
              </span>
            )}
            <RelativeTime compact at={sortedTime ?? activeAt(conversation)} className={styles.time} />
          </span>
          <span className={clsx(styles.line, styles.preview)}>
            <Preview conversation={conversation} />
            <State conversation={conversation} />
            <Deadline conversation={conversation} isAlwaysShown={sort === "sla_due"} />
          </span>
        </span>
      </a>
      <UnreadToggle conversation={conversation} isUnread={isUnread} className={styles.belowAvatar} />
      <StarToggle conversation={conversation} className={styles.corner} />
      {checkbox && (
        <label className={styles.select}>
          <input {...checkbox} />
        </label>
      )}
    </div>
  );
});
