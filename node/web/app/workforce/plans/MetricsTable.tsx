import type { ReactNode } from "react";
import { t } from "@/i18n";
import { Table, usePager } from "@/ui";
import styles from "./Plans.module.css";

interface MetricsTableProps<Row> {
  label: string;
  rows: readonly Row[];
  rowKey: (row: Row) => string;
  /** Each column's heading and cell. The first names the row, and one without a heading holds actions. */
  columns: (readonly [string, (row: Row) => ReactNode])[];
  footer?: ReactNode;
}

/** A paged table of numbers, for a `Panel`. */
export function MetricsTable<Row>({ label, rows: all, rowKey, columns, footer }: MetricsTableProps<Row>) {
  const { rows, pager } = usePager(all, 20);
  return (
    <>
      <Table label={label} className={styles.metrics}>
        <thead>
          <tr>
            {columns.map(([heading], index) => (
              <th key={heading} scope="col" data-numeric={index > 0 || undefined}>
                {heading || <span className="sr-only">{t("settings.moreActions")}</span>}
              </th>
            ))}
          </tr>
        </thead>
        <tbody>
          {rows.map((row) => (
            <tr key={rowKey(row)}>
              {columns.map(([heading, cell], index) =>
                index ? (
                  <td key={heading} data-numeric>
                    {cell(row)}
                  </td>
                ) : (
                  <th key={heading} scope="row">
                    {cell(row)}
                  </th>
                ),
              )}
            </tr>
          ))}
          {footer}
        </tbody>
      </Table>
      {pager}
    </>
  );
}
