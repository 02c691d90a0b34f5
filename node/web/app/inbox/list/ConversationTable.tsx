import type { Conversation } from "@kaiwa/sdk";
import type { VirtualItem } from "@tanstack/react-virtual";
import clsx from "clsx";
import { ArrowDown, ArrowUp } from "lucide-react";
import { type CSSProperties, type KeyboardEventHandler, memo } from "react";
import { useNames } from "@/data";
import { shownChannel } from "@/data/callMarker";
import { t } from "@/i18n";
import { ChannelIcon, channelLabel, ErrorBoundary } from "@/ui";
import type { Filter, Overrides } from "../filters/filter";
import { type Column, useColumns } from "./columns";
import { Preview, type RowProps, StarToggle, Tags, UnreadToggle, useRow } from "./rowParts";
import styles from "./Table.module.css";

/** A new order is a new table, whose header takes the focus over from the old one's. */
let isSorting = false;
function restoreFocus(button: HTMLElement | null) {
  if (!button) return;
  if (isSorting && document.activeElement === document.body) button.focus();
  isSorting = false;
}

const Cells = memo(function Cells({ columns, ...props }: RowProps & { columns: Column[] }) {
  const { conversation } = props;
  const { subject } = conversation;
  const channel = shownChannel(conversation);
  const { isUnread, link, checkbox } = useRow(props);
  const names = useNames();
  // The link is the keyboard's way to open a row. The pointer can use any cell.
  const cellProps = (id: string) => ({ "data-column": id, onClick: link.onClick });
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
      {columns.map(({ id, cell }, index) => (
        <td key={id} {...cellProps(id)}>
          {cell(conversation, names)}
          {index === columns.length - 1 && (
            <UnreadToggle conversation={conversation} isUnread={isUnread} className={styles.atEnd} />
          )}
        </td>
      ))}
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
  const { shown: columns, isChosen } = useColumns();
  const isAscending = filter.order === "asc";
  const Arrow = isAscending ? ArrowUp : ArrowDown;
  const spacer = (size: number) =>
    size > 0 && (
      <tbody aria-hidden>
        <tr style={{ height: size }} />
      </tbody>
    );
  return (
    <table
      aria-label={t("inbox.list.label")}
      aria-rowcount={hasMore ? -1 : rows.length + 1}
      className={styles.table}
      data-chosen={isChosen || undefined}
      style={{ "--columns": columns.length } as CSSProperties}
    >
      <thead>
        <tr aria-rowindex={1}>
          <td data-column="select" />
          <th scope="col" data-column="subject">
            {t("inbox.table.subject")}
          </th>
          {columns.map(({ id, label, sort, order = "" }) => {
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
                    {label}
                    <Arrow size={12} />
                  </button>
                ) : (
                  label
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
                  fallback={<td colSpan={columns.length + 2}>{t("inbox.conversationError")}</td>}
                >
                  <Cells {...rowProps(row)} columns={columns} />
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
