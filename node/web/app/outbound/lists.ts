import type { Schemas } from "@kaiwa/sdk";
import { saveFile } from "@/contacts/actions";
import { detectEncoding, isWorkbook, parseSheet, toCsv } from "@/contacts/import/csv";
import { guessTargets } from "@/contacts/import/mapping";

export interface ListRow {
  /** The row's number in a spreadsheet application, from 1. */
  row: number;
  contact: Schemas["NewCallListContact"];
}

/** Reads a CSV file with a phone column, or a plain list of numbers. Returns `undefined` for anything else. */
export function readList(bytes: Uint8Array): ListRow[] | undefined {
  if (isWorkbook(bytes)) return undefined;
  const { rows, brokenRow } = parseSheet(bytes, detectEncoding(bytes));
  const header = rows[0]?.cells;
  if (!header || brokenRow) return undefined;
  const targets = guessTargets(header, []);
  const phone = targets.includes("phone") ? targets.indexOf("phone") : header.indexOf("number");
  if (phone < 0) {
    if (rows.some(({ cells }) => cells.length > 1)) return undefined;
    return rows.map(({ number, cells }) => ({ row: number, contact: { number: cells[0] ?? "" } }));
  }
  const zone = header.findIndex((label) => /^(time.?zone|タイムゾーン)$/i.test(label));
  const isName = (column: number) => targets[column]?.endsWith("name");
  return rows.slice(1).map(({ number, cells }) => {
    const values = [...header.entries()].filter(
      ([column]) => cells[column] && column !== phone && column !== zone && !isName(column),
    );
    const contact = {
      number: cells[phone] ?? "",
      name:
        cells[targets.indexOf("name")] || cells.filter((cell, column) => cell && isName(column)).join(" ") || undefined,
      time_zone: cells[zone] || undefined,
      values: Object.fromEntries(values.map(([column, label]) => [label, cells[column] ?? ""])),
    };
    return { row: number, contact };
  });
}

export function* chunks<Item>(items: Item[], size: number) {
  for (let at = 0; at < items.length; at += size) yield items.slice(at, at + size);
}

/** Downloads all pages of a list as a CSV file. */
export async function exportList<Item>(
  name: string,
  load: (after: string | undefined, limit: number) => Promise<{ items: Item[]; next?: string | null }>,
  columns: (item: Item) => Record<string, unknown>,
) {
  const records: Record<string, unknown>[] = [];
  let after: string | undefined;
  do {
    const { items, next } = await load(after, 500);
    records.push(...items.map(columns));
    after = next ?? undefined;
  } while (after);
  const header = [...new Set(records.flatMap(Object.keys))];
  saveFile(`${name}.csv`, toCsv([header, ...records.map((record) => header.map((key) => String(record[key] ?? "")))]));
}
