import type { UseInfiniteQueryResult } from "@tanstack/react-query";
import { defaultRangeExtractor, useVirtualizer } from "@tanstack/react-virtual";
import { type KeyboardEvent, type MouseEvent, type ReactNode, useEffect, useRef } from "react";
import { t } from "@/i18n";
import { allRows, Banner, ErrorState, PrintNote, SkeletonGrid, useIsPhone, usePrintJob } from "@/ui";
import styles from "./Lists.module.css";

export interface Column<Row> {
  label: string;
  /** A control before the label. */
  control?: ReactNode;
  /** A CSS width. Columns without one share the remaining space. */
  width?: string;
  cell: (row: Row) => ReactNode;
}

interface VirtualTableProps<Row> {
  label: string;
  query: UseInfiniteQueryResult<{ pages: { total?: number | null; incomplete: boolean }[] }>;
  rows: Row[];
  rowKey: (row: Row) => string;
  /** The first column holds the row's link, and is the only one on a phone. */
  columns: Column<Row>[];
  empty: ReactNode;
}

const ROW_HEIGHT = 52;
const PREFETCH_ROWS = 10;

function openRow({ target, currentTarget }: MouseEvent) {
  const isControl = target instanceof Element && target.closest("a, button, label");
  if (!isControl && !getSelection()?.toString()) currentTarget.querySelector("a")?.click();
}

function moveFocus(event: KeyboardEvent) {
  const row = event.currentTarget;
  const next = { ArrowDown: row.nextElementSibling, ArrowUp: row.previousElementSibling }[event.key];
  if (!next) return;
  event.preventDefault();
  next.querySelector("a")?.focus();
}

/** A table that renders only the rows in view, and loads the next page near its end. */
export function VirtualTable<Row>({ label, query, rows, rowKey, columns: allColumns, empty }: VirtualTableProps<Row>) {
  const columns = useIsPhone() ? allColumns.slice(0, 1) : allColumns;
  const scroller = useRef<HTMLDivElement>(null);
  const isPrinting = usePrintJob(Boolean);
  const virtualizer = useVirtualizer({
    count: rows.length,
    getScrollElement: () => scroller.current,
    estimateSize: () => ROW_HEIGHT,
    overscan: 8,
    rangeExtractor: isPrinting ? allRows : defaultRangeExtractor,
  });
  const items = virtualizer.getVirtualItems();
  const { data, error, hasNextPage, isFetching, isPlaceholderData, fetchNextPage } = query;
  const needsMore =
    hasNextPage && !isPrinting && !isFetching && !error && (items.at(-1)?.index ?? 0) >= rows.length - PREFETCH_ROWS;
  useEffect(() => {
    if (needsMore && data) void fetchNextPage();
  }, [needsMore, data, fetchNextPage]);
  useEffect(() => {
    if (isPlaceholderData) scroller.current?.scrollTo(0, 0);
  }, [isPlaceholderData]);

  const first = data?.pages[0];
  const spacer = (height: number) =>
    height > 0 && (
      <tbody aria-hidden>
        <tr style={{ height }} />
      </tbody>
    );
  return (
    <>
      {first?.incomplete && <Banner tone="warning">{t("directory.incomplete")}</Banner>}
      <div ref={scroller} className={styles.scroller}>
        {rows.length > 0 && (
          <table
            aria-label={label}
            aria-rowcount={first?.total ? first.total + 1 : -1}
            aria-busy={isPlaceholderData}
            className={styles.table}
          >
            <thead>
              <tr aria-rowindex={1}>
                {columns.map((column) => (
                  <th key={column.label} scope="col" style={{ width: column.width }}>
                    <div className={styles.identity}>
                      {column.control}
                      <span className="truncate">{column.label}</span>
                    </div>
                  </th>
                ))}
              </tr>
            </thead>
            {spacer(items[0]?.start ?? 0)}
            <tbody className={styles.rows}>
              {items.map(({ index }) => {
                const row = rows[index];
                return (
                  row && (
                    <tr
                      key={rowKey(row)}
                      aria-rowindex={index + 2}
                      style={{ height: ROW_HEIGHT }}
                      onClick={openRow}
                      onKeyDown={moveFocus}
                    >
                      {columns.map((column) => (
                        <td key={column.label}>{column.cell(row)}</td>
                      ))}
                    </tr>
                  )
                );
              })}
            </tbody>
            {spacer(virtualizer.getTotalSize() - (items.at(-1)?.end ?? 0))}
          </table>
        )}
        {error && (
          <ErrorState
            title={t("directory.error.list")}
            error={error}
            compact={rows.length > 0}
            onRetry={() => query.refetch()}
          />
        )}
        {hasNextPage && <PrintNote />}
        {!error &&
          (!data || (hasNextPage && !isPrinting) ? (
            <SkeletonGrid rows={data ? 2 : 8} columns={columns.length} rowHeight={ROW_HEIGHT} />
          ) : (
            rows.length === 0 && empty
          ))}
      </div>
    </>
  );
}
