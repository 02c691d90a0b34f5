import type { Conversation } from "@kaiwa/sdk";
import type { VirtualItem } from "@tanstack/react-virtual";
import clsx from "clsx";
import { ArrowDown, ArrowUp } from "lucide-react";
import { type KeyboardEventHandler, memo } from "react";
import { mostUrgentTarget, SlaCountdown } from "@/conversation/SlaCountdown";
import { customerName, useNames } from "@/data";
import { shownChannel } from "@/data/callMarker";
import { type MessageKey, t } from "@/i18n";
import {
  Avatar,
  ChannelIcon,
  channelLabel,
  ErrorBoundary,
  Identifier,
  PriorityIcon,
  priorityLabel,
  priorityLevel,
  RelativeTime,
  statusLabel,
} from "@/ui";
import type { Filter, Overrides } from "../filters/filter";
import { activeAt, Preview, type RowProps, StarToggle, State, Tags, UnreadToggle, useRow } from "./rowParts";
import styles from "./Table.module.css";

/** The columns after the checkbox. `sort` is the server's sort key, and `order` the direction of the first click. */
const COLUMNS: { id: string; label: MessageKey; sort?: string; order?: "asc" }[] = [
  { id: "subject", label: "inbox.table.subject" },
  { id: "customer", label: "inbox.table.customer" },
  { id: "status", label: "inbox.filter.status" },
  { id: "assignee", label: "inbox.filter.assignee" },
  { id: "queue", label: "inbox.filter.queue" },
  { id: "priority", label: "inbox.filter.priority", sort: "priority" },
  { id: "sla", label: "inbox.table.sla", sort: "sla_due", order: "asc" },
  { id: "started", label: "inbox.table.started", sort: "started" },
  { id: "updated", label: "inbox.table.activity", sort: "activity" },
];

/** A new order is a new table, whose header takes the focus over from the old one's. */
let isSorting = false;
function restoreFocus(button: HTMLElement | null) {
  if (!button) return;
  if (isSorting && document.activeElement === document.body) button.focus();
  isSorting = false;
}

const Cells = memo(function Cells(props: RowProps) {
  const { conversation } = props;
  const { subject, queue, priority, started_at_ms } = conversation;
  const channel = shownChannel(conversation);
  const { isUnread, link, checkbox } = useRow(props);
  const { queueName, assigneeName } = useNames();
  const assignee = assigneeName(conversation);
  const target = mostUrgentTarget(conversation);
  // The link is the keyboard's way to open a row. The pointer can use any cell.
  const cell = (id: string) => ({ "data-column": id, onClick: link.onClick });
  return (
    <>
      <td data-column="select" className={clsx(isUnread && styles.unread)}>
        {checkbox && (
          <label>
            <input {...checkbox} />
          </label>
        )}
      </td>
      <td data-column="subject">
        <a {...link} className={styles.link}>
          <ChannelIcon channel={channel} size={14} />
          <span className={clsx("truncate", styles.subject)} title={subject ?? undefined}>
            {subject || channelLabel(channel)}
          </span>
          <span className="sr-only">
            {subject && channelLabel(channel)} {isUnread && t("inbox.row.unread")}
          </span>
          <span className={styles.preview}>
            <Preview conversation={conversation} />
          </span>
          {Boolean(conversation.tags?.length) && (
            <span className={styles.tags}>
              <Tags conversation={conversation} />
            </span>
          )}
        </a>
        <StarToggle conversation={conversation} className={styles.atEnd} />
      </td>
      <td {...cell("customer")}>
        <Identifier>{customerName(conversation)}</Identifier>
      </td>
      <td {...cell("status")}>
        <State conversation={conversation} fallback={statusLabel("open")} />
      </td>
      <td {...cell("assignee")}>
        {assignee && (
          <span className={styles.inline}>
            <Avatar name={assignee} size="xs" kind={conversation.with_bot ? "bot" : "person"} />
            <span className="truncate">{assignee}</span>
          </span>
        )}
      </td>
      <td {...cell("queue")}>{queue && queueName(queue)}</td>
      <td {...cell("priority")}>
        {priority != null && (
          <span className={styles.inline}>
            {priorityLevel(priority) !== "normal" && <PriorityIcon priority={priority} size={14} />}
            {priorityLabel(priority)}
          </span>
        )}
      </td>
      <td {...cell("sla")}>{target && <SlaCountdown target={target} />}</td>
      <td {...cell("started")}>
        <RelativeTime compact at={started_at_ms} />
      </td>
      <td {...cell("updated")}>
        <RelativeTime compact at={activeAt(conversation)} />
        <UnreadToggle conversation={conversation} isUnread={isUnread} className={styles.atEnd} />
      </td>
    </>
  );
});

interface ConversationTableProps {
  rows: Conversation[];
  hasMore: boolean;
  /** The rows to render, and the total height of all rows in pixels. */
  items: VirtualItem[];
  height: number;
  filter: Filter;
  rowProps: (row: Conversation) => RowProps;
  onSort: (change: Overrides) => void;
  onHover: (row: Conversation) => void;
  onKeyDown: KeyboardEventHandler;
}

/** The table layout of `ConversationList`. */
export function ConversationTable({
  rows,
  hasMore,
  items,
  height,
  filter,
  rowProps,
  onSort,
  onHover,
  onKeyDown,
}: ConversationTableProps) {
  const isAscending = filter.order === "asc";
  const Arrow = isAscending ? ArrowUp : ArrowDown;
  const spacer = (size: number) =>
    size > 0 && (
      <tbody aria-hidden>
        <tr style={{ height: size }} />
      </tbody>
    );
  return (
    <table aria-label={t("inbox.list.label")} aria-rowcount={hasMore ? -1 : rows.length + 1} className={styles.table}>
      <thead>
        <tr aria-rowindex={1}>
          <td data-column="select" />
          {COLUMNS.map(({ id, label, sort, order = "" }) => {
            const isSorted = sort === (filter.sort ?? "started");
            const reversed = isAscending ? "" : "asc";
            return (
              <th
                key={id}
                scope="col"
                data-column={id}
                aria-sort={isSorted ? (isAscending ? "ascending" : "descending") : undefined}
              >
                {sort ? (
                  <button
                    type="button"
                    ref={isSorted ? restoreFocus : undefined}
                    onClick={() => {
                      isSorting = true;
                      onSort({ sort, order: isSorted ? reversed : order });
                    }}
                  >
                    {t(label)}
                    <Arrow size={12} />
                  </button>
                ) : (
                  t(label)
                )}
              </th>
            );
          })}
        </tr>
      </thead>
      {spacer(items[0]?.start ?? 0)}
      <tbody className={styles.rows} onKeyDown={onKeyDown}>
        {items.map(({ key, index, size }) => {
          const row = rows[index];
          return (
            row && (
              <tr
                key={key}
                data-index={index}
                aria-rowindex={index + 2}
                style={{ height: size }}
                onPointerEnter={() => onHover(row)}
              >
                <ErrorBoundary
                  resetKey={row}
                  fallback={<td colSpan={COLUMNS.length + 1}>{t("inbox.conversationError")}</td>}
                >
                  <Cells {...rowProps(row)} />
                </ErrorBoundary>
              </tr>
            )
          );
        })}
      </tbody>
      {spacer(height - (items.at(-1)?.end ?? 0))}
    </table>
  );
}
