import type { Conversation } from "@kaiwa/sdk";
import { useNavigate } from "@tanstack/react-router";
import { defaultRangeExtractor, useVirtualizer } from "@tanstack/react-virtual";
import { type KeyboardEvent, Suspense, useCallback, useEffect, useEffectEvent, useRef } from "react";
import { focusComposer } from "@/conversation/drafts/focus";
import { finished } from "@/conversation/finished";
import { referenceOf } from "@/data";
import { t } from "@/i18n";
import { useCommands } from "@/navigation/commands";
import { lazyPage } from "@/navigation/lazyPage";
import { usePreferences } from "@/navigation/preferences";
import { allRows, ErrorBoundary, PrintNote, SkeletonRows, usePrintJob } from "@/ui";
import type { Selection } from "../bulk/useSelection";
import type { Filter, Overrides } from "../filters/filter";
import { ConversationRow } from "./ConversationRow";
import styles from "./List.module.css";
import type { useConversationList } from "./queries";
import { usePreload } from "./usePreload";

const ConversationTable = lazyPage(() => import("./ConversationTable"), "ConversationTable");

const ROW_HEIGHT_PX = 81;
const TABLE_ROW_HEIGHT_PX = 40;
const TABLE_HEADER_PX = 32;
const LOAD_AHEAD_ROWS = 10;
const PRELOAD_DELAY_MS = 60;

interface ConversationListProps extends ReturnType<typeof useConversationList> {
  viewId: string;
  filter: Filter;
  /** The number of the open conversation. */
  current?: string;
  selection?: Selection;
  /** Must not change while the list is mounted, because row heights are cached. */
  isTable: boolean;
  onSort: (change: Overrides) => void;
}

/** A virtualized list or table that loads more rows as it scrolls, with its keyboard navigation. */
export function ConversationList({
  viewId,
  filter,
  rows,
  query,
  current,
  selection,
  isTable,
  onSort,
}: ConversationListProps) {
  const scroller = useRef<HTMLDivElement>(null);
  const isPrinting = usePrintJob(Boolean) && !current;
  const virtualizer = useVirtualizer({
    count: rows.length,
    getScrollElement: () => scroller.current,
    getItemKey: useCallback((index: number) => rows[index]?.conversation ?? index, [rows]),
    estimateSize: () => (isTable ? TABLE_ROW_HEIGHT_PX : ROW_HEIGHT_PX),
    scrollPaddingEnd: isTable ? TABLE_HEADER_PX : 0,
    overscan: 2,
    rangeExtractor: isPrinting ? allRows : defaultRangeExtractor,
  });
  const items = virtualizer.getVirtualItems();
  const { hasNextPage, isError, isLoadingMore } = query;
  const needsMore =
    hasNextPage && !isPrinting && !isError && (items.at(-1)?.index ?? 0) >= rows.length - LOAD_AHEAD_ROWS;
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
  const focusRow = (target: number) =>
    scroller.current?.querySelector<HTMLElement>(`[data-index="${target}"] a`)?.focus({ preventScroll: true });

  // An open conversation covers the table, so there the keys move only the focus until the user opens a row.
  const isBrowsing = isTable && !current;
  function cursor(): number {
    if (!isBrowsing) return index;
    return Number(scroller.current?.querySelector<HTMLElement>("[data-index]:focus-within")?.dataset.index ?? -1);
  }
  const wasOpen = useRef(false);
  const returnFocus = useEffectEvent(() => focusRow(Math.min(lastIndex.current, rows.length - 1)));
  useEffect(() => {
    if (isBrowsing && wasOpen.current) returnFocus();
    wasOpen.current = !isBrowsing;
  }, [isBrowsing]);

  function step(direction: 1 | -1) {
    const from = cursor();
    const wanted = from >= 0 ? from + direction : lastIndex.current + Math.min(direction, 0);
    const target = Math.max(0, Math.min(wanted, rows.length - 1));
    const [row, following] = [rows[target], rows[target + direction]];
    if (!row) return;
    virtualizer.scrollToIndex(target);
    if (document.activeElement?.matches("[contenteditable]")) focusComposer(row.conversation);
    else focusRow(target);
    if (isBrowsing) return preload(row.conversation, PRELOAD_DELAY_MS);
    open(row);
    if (following) preload(following.conversation, PRELOAD_DELAY_MS);
  }
  const moveOn = useEffectEvent((done: Conversation) => {
    // The user may have moved on already, or be working in a pinned conversation.
    if (!usePreferences.getState().opensNext || referenceOf(done) !== current) return;
    step(index > 0 && index === rows.length - 1 ? -1 : 1);
  });
  useEffect(() => finished.subscribe((done) => moveOn(done)), []);
  function onKeyDown(event: KeyboardEvent) {
    if (event.altKey || (event.key !== "ArrowDown" && event.key !== "ArrowUp")) return;
    event.preventDefault();
    step(event.key === "ArrowDown" ? 1 : -1);
  }

  const shared = { group: t("inbox.title"), hidden: true };
  useCommands([
    {
      group: shared.group,
      searchOnly: true,
      id: "inbox.play",
      label: t("inbox.command.play"),
      keywords: t("inbox.keywords.play"),
      run: () => step(1),
    },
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
  function toggleCurrent() {
    const row = rows[cursor()];
    if (row) selection?.toggle(row.conversation, false);
  }
  useCommands(
    [
      {
        ...shared,
        id: "inbox.select",
        label: t("inbox.command.select"),
        shortcut: "x",
        run: toggleCurrent,
      },
    ],
    Boolean(selection),
  );

  const rowProps = (row: Conversation) => ({
    conversation: row,
    isCurrent: row === rows[index],
    isSelected: selection?.selected.has(row.conversation) ?? false,
    onOpen: open,
    onToggle: selection?.toggle,
  });
  const onHover = (row: Conversation) => preload(row.conversation, PRELOAD_DELAY_MS);

  return (
    <div
      ref={scroller}
      className={styles.scroller}
      data-table={isTable || undefined}
      data-selecting={selection?.selected.size ? "" : undefined}
    >
      {isTable ? (
        <Suspense fallback={<SkeletonRows count={8} />}>
          <ConversationTable
            {...{ rows, items, filter, rowProps, onSort, onHover, onKeyDown }}
            hasMore={hasNextPage}
            height={virtualizer.getTotalSize()}
          />
        </Suspense>
      ) : (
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
                  onPointerEnter={() => onHover(row)}
                >
                  <ErrorBoundary resetKey={row}>
                    <ConversationRow {...rowProps(row)} sort={filter.sort ?? "started"} />
                  </ErrorBoundary>
                </li>
              )
            );
          })}
        </ul>
      )}
      {hasNextPage && (isPrinting ? <PrintNote /> : !isError && <SkeletonRows count={2} />)}
    </div>
  );
}
