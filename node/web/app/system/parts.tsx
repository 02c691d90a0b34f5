import type { UseQueryResult } from "@tanstack/react-query";
import { type ReactNode, useState } from "react";
import { errorMessage } from "@/data";
import { t } from "@/i18n";
import {
  Banner,
  CopyButton,
  EmptyState,
  ErrorState,
  Panel,
  SearchField,
  Skeleton,
  Table,
  usePager,
  usePageTitle,
} from "@/ui";
import { contains } from "@/ui/match";
import styles from "./System.module.css";

const PAGE_SIZE = 20;

/** The top of a page. The children are its actions. */
export function Heading({
  title,
  description,
  children,
}: {
  title: string;
  description: string;
  children?: ReactNode;
}) {
  usePageTitle(title);
  return (
    <div className={styles.heading}>
      <div>
        <h1>{title}</h1>
        <p className={styles.muted}>{description}</p>
      </div>
      {children}
    </div>
  );
}

/** Renders a query's data. After a failed refresh, the old data stays below a warning. */
export function Loaded<Data>({
  query,
  children,
}: {
  query: UseQueryResult<Data>;
  children: (data: Data) => ReactNode;
}) {
  const { data, error, refetch } = query;
  if (data === undefined) return error ? <ErrorState error={error} onRetry={refetch} /> : <Skeleton height={160} />;
  return (
    <>
      {error && (
        <Banner tone="danger" title={t("system.stale")}>
          {errorMessage(error)}
        </Banner>
      )}
      {children(data)}
    </>
  );
}

interface ListProps<Item> {
  title: string;
  meta?: string;
  /** The headings. An empty one is for the row's actions. */
  columns: string[];
  items: readonly Item[];
  /** Adds a search box if the items do not fit on one page. */
  searchText?: (item: Item) => string;
  empty?: string;
  /** Returns a `tr` with a key. */
  children: (item: Item) => ReactNode;
}

/** A titled table with pages. */
export function List<Item>({ title, meta, columns, items, searchText, empty, children }: ListProps<Item>) {
  const [text, setText] = useState("");
  const matches = items.filter((item) => !searchText || contains(searchText(item), text.trim()));
  const { rows, pager } = usePager(matches, PAGE_SIZE, text);
  const search = searchText && (items.length > PAGE_SIZE || text) && (
    <SearchField size="sm" aria-label={t("common.search")} value={text} onChange={setText} />
  );
  return (
    <Panel title={title} meta={meta} action={search}>
      {rows.length === 0 ? (
        <EmptyState compact title={(!text && empty) || t("common.noResults")} />
      ) : (
        <Table label={title} className={styles.table}>
          <thead>
            <tr>
              {columns.map((column) => (
                <th key={column}>{column || <span className="sr-only">{t("system.actions")}</span>}</th>
              ))}
            </tr>
          </thead>
          <tbody>{rows.map(children)}</tbody>
        </Table>
      )}
      {pager}
    </Panel>
  );
}

export function Copyable({ text }: { text: string }) {
  return (
    <div className={styles.copyable}>
      <code>{text}</code>
      <CopyButton text={text} />
    </div>
  );
}
