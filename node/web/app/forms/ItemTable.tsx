import clsx from "clsx";
import { ArrowDown, ArrowUp } from "lucide-react";
import { type ReactNode, useState } from "react";
import { Link } from "react-aria-components";
import { t } from "@/i18n";
import { Button, Checkbox, SearchField, Table } from "@/ui";
import { contains } from "@/ui/match";
import styles from "./ItemTable.module.css";
import { Hint } from "./layout";

export interface Column<Row> {
  label: string;
  cell: (item: Row) => ReactNode;
  /** Hidden on a phone. */
  isSecondary?: boolean;
  /** As narrow as its content, such as a menu button. */
  isCompact?: boolean;
  /** Makes the heading a button that sorts. `direction` is set if the rows are in this column's order. */
  sort?: { direction?: "ascending" | "descending"; onPress: () => void };
}

interface ItemTableProps<Row> {
  label: string;
  items: readonly Row[];
  rowKey: (item: Row) => string | number;
  columns: readonly Column<Row>[];
  /** Makes the first cell a link that covers its row. */
  href?: (item: Row) => string | undefined;
  /** Adds a search box to a long list. */
  searchText?: (item: Row) => string;
  empty?: ReactNode;
  /** Adds a checkbox to each row. `keys` are the `rowKey`s of the selected rows. */
  selection?: { keys: string[]; onChange: (keys: string[]) => void; labelOf: (item: Row) => string };
}

const SEARCH_FROM = 8;
const PAGE_SIZE = 100;

/** A bordered list of items. */
export function ItemTable<Row>(props: ItemTableProps<Row>) {
  const { label, items, rowKey, columns, href, searchText, empty, selection } = props;
  const [search, setSearch] = useState("");
  const [limit, setLimit] = useState(PAGE_SIZE);
  if (!items.length) {
    if (!empty || typeof empty === "string") return <Hint>{empty || t("common.noResults")}</Hint>;
    return <div className={styles.frame}>{empty}</div>;
  }
  const matches = searchText && search ? items.filter((item) => contains(searchText(item), search.trim())) : items;
  const classOf = (column: Column<Row>) =>
    clsx(column.isSecondary && styles.secondary, column.isCompact && styles.compact);
  function checkbox(rows: readonly Row[], name: string) {
    if (!selection) return null;
    const own = rows.map((item) => String(rowKey(item)));
    const others = selection.keys.filter((key) => !own.includes(key));
    const count = selection.keys.length - others.length;
    return (
      <Checkbox
        aria-label={name}
        isSelected={count > 0 && count === own.length}
        isIndeterminate={count > 0 && count < own.length}
        onChange={(isOn) => selection.onChange(isOn ? [...others, ...own] : others)}
      />
    );
  }
  return (
    <>
      {searchText && (items.length >= SEARCH_FROM || search) && (
        <SearchField
          aria-label={t("settings.filter")}
          placeholder={t("settings.filter")}
          value={search}
          onChange={setSearch}
          className={styles.search}
        />
      )}
      <Table label={label} className={styles.frame}>
        <thead>
          <tr>
            {selection && (
              <th scope="col" className={styles.compact}>
                {checkbox(matches.slice(0, limit), t("settings.selectAll"))}
              </th>
            )}
            {columns.map((column) => (
              <th key={column.label} scope="col" className={classOf(column)} aria-sort={column.sort?.direction}>
                {column.sort ? (
                  <button type="button" className={styles.sort} onClick={column.sort.onPress}>
                    {column.label}
                    {column.sort.direction === "ascending" ? <ArrowUp size={12} /> : <ArrowDown size={12} />}
                  </button>
                ) : (
                  column.label || <span className="sr-only">{t("settings.moreActions")}</span>
                )}
              </th>
            ))}
          </tr>
        </thead>
        <tbody>
          {matches.slice(0, limit).map((item) => (
            <tr key={rowKey(item)}>
              {selection && (
                <td className={styles.select}>
                  {checkbox([item], t("settings.selectRow", { name: selection.labelOf(item) }))}
                </td>
              )}
              {columns.map((column, index) => (
                <td key={column.label} className={classOf(column)}>
                  {index === 0 && href?.(item) ? (
                    <Link href={href(item)} className={styles.link}>
                      {column.cell(item)}
                    </Link>
                  ) : (
                    column.cell(item)
                  )}
                </td>
              ))}
            </tr>
          ))}
          {!matches.length && (
            <tr>
              <td colSpan={columns.length + (selection ? 1 : 0)}>{t("common.noResults")}</td>
            </tr>
          )}
        </tbody>
      </Table>
      {matches.length > limit && <Button onPress={() => setLimit(limit + PAGE_SIZE)}>{t("common.loadMore")}</Button>}
    </>
  );
}

/** Secondary text in a cell, cut off after two lines. */
export function Excerpt({ children }: { children: ReactNode }) {
  return <span className={styles.excerpt}>{children}</span>;
}
