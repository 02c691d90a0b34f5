import type { Conversation } from "@kaiwa/sdk";
import { useNavigate } from "@tanstack/react-router";
import { useVirtualizer } from "@tanstack/react-virtual";
import { type KeyboardEvent, useCallback, useEffect, useEffectEvent, useRef } from "react";
import { focusComposer } from "@/conversation/drafts/focus";
import { referenceOf } from "@/data";
import { t } from "@/i18n";
import { useCommands } from "@/navigation/commands";
import { ErrorBoundary, SkeletonRows } from "@/ui";
import type { Selection } from "../bulk/useSelection";
import type { Filter } from "../filters/filter";
import { ConversationRow } from "./ConversationRow";
import styles from "./List.module.css";
import type { useConversationList } from "./queries";
import { usePreload } from "./usePreload";

const ROW_HEIGHT_PX = 81;
const LOAD_AHEAD_ROWS = 10;
const PRELOAD_DELAY_MS = 60;

interface ConversationListProps extends ReturnType<typeof useConversationList> {
  viewId: string;
  filter: Filter;
  /** The number of the open conversation. */
  current?: string;
  selection?: Selection;
}

/** A virtualized list that loads more rows as it scrolls, with its keyboard navigation. */
export function ConversationList({ viewId, filter, rows, query, current, selection }: ConversationListProps) {
  const scroller = useRef<HTMLDivElement>(null);
  const virtualizer = useVirtualizer({
    count: rows.length,
    getScrollElement: () => scroller.current,
    getItemKey: useCallback((index: number) => rows[index]?.conversation ?? index, [rows]),
    estimateSize: () => ROW_HEIGHT_PX,
    overscan: 2,
  });
  const items = virtualizer.getVirtualItems();
  const { hasNextPage, isError, isLoadingMore } = query;
  const needsMore = hasNextPage && !isError && (items.at(-1)?.index ?? 0) >= rows.length - LOAD_AHEAD_ROWS;
  const loadMore = useEffectEvent(query.loadMore);
  useEffect(() => {
    if (needsMore && !isLoadingMore) loadMore();
  }, [needsMore, isLoadingMore]);

  const navigate = useNavigate();
  const preload = usePreload();
  const open = useCallback(
    (row: Conversation) => {
      // The server loads the transcript while the browser renders the rest.
      preload(row.conversation);
      void navigate({ to: "/inbox/$view/$number", params: { view: viewId, number: referenceOf(row) }, search: true });
    },
    [navigate, preload, viewId],
  );

  // A conversation that is resolved leaves the list but stays open. "Next" is then the row that took its place.
  const index = rows.findIndex((row) => referenceOf(row) === current);
  const lastIndex = useRef(0);
  useEffect(() => {
    if (index >= 0) lastIndex.current = index;
  }, [index]);
  function step(direction: 1 | -1) {
    const wanted = index >= 0 ? index + direction : lastIndex.current + Math.min(direction, 0);
    const target = Math.max(0, Math.min(wanted, rows.length - 1));
    const [row, following] = [rows[target], rows[target + direction]];
    if (!row) return;
    virtualizer.scrollToIndex(target);
    if (document.activeElement?.matches("[contenteditable]")) focusComposer(row.conversation);
    else scroller.current?.querySelector<HTMLElement>(`[data-index="${target}"] a`)?.focus({ preventScroll: true });
    open(row);
    if (following) preload(following.conversation, PRELOAD_DELAY_MS);
  }
  function onKeyDown(event: KeyboardEvent) {
    if (event.altKey || (event.key !== "ArrowDown" && event.key !== "ArrowUp")) return;
    event.preventDefault();
    step(event.key === "ArrowDown" ? 1 : -1);
  }

  const shared = { group: t("inbox.title"), hidden: true };
  useCommands([
    { ...shared, id: "inbox.next", label: t("inbox.command.next"), shortcut: "j", run: () => step(1) },
    { ...shared, id: "inbox.previous", label: t("inbox.command.previous"), shortcut: "k", run: () => step(-1) },
    {
      ...shared,
      id: "inbox.nextTyping",
      label: t("inbox.command.nextTyping"),
      shortcut: "alt+arrowdown",
      run: () => step(1),
    },
    {
      ...shared,
      id: "inbox.previousTyping",
      label: t("inbox.command.previousTyping"),
      shortcut: "alt+arrowup",
      run: () => step(-1),
    },
  ]);
  const currentId = rows[index]?.conversation;
  useCommands(
    [
      {
        ...shared,
        id: "inbox.select",
        label: t("inbox.command.select"),
        shortcut: "x",
        run: () => currentId && selection?.toggle(currentId, false),
      },
    ],
    Boolean(selection),
  );

  return (
    <div ref={scroller} className={styles.scroller} data-selecting={selection?.selected.size ? "" : undefined}>
      <ul
        aria-label={t("inbox.list.label")}
        className={styles.rows}
        style={{ height: virtualizer.getTotalSize() }}
        onKeyDown={onKeyDown}
      >
        {items.map((item) => {
          const row = rows[item.index];
          return (
            row && (
              <li
                key={item.key}
                ref={virtualizer.measureElement}
                data-index={item.index}
                aria-posinset={item.index + 1}
                aria-setsize={hasNextPage ? -1 : rows.length}
                style={{ top: item.start }}
                onPointerEnter={() => preload(row.conversation, PRELOAD_DELAY_MS)}
              >
                <ErrorBoundary resetKey={row}>
                  <ConversationRow
                    conversation={row}
                    isCurrent={item.index === index}
                    isSelected={selection?.selected.has(row.conversation) ?? false}
                    showStart={(filter.sort ?? "started") === "started"}
                    onOpen={open}
                    onToggle={selection?.toggle}
                  />
                </ErrorBoundary>
              </li>
            )
          );
        })}
      </ul>
      {hasNextPage && !isError && <SkeletonRows count={2} />}
    </div>
  );
}
