import Papa from "papaparse";

/** The supported encodings, as `TextDecoder` labels. */
export const ENCODINGS = [
  "UTF-8",
  "UTF-16LE",
  "UTF-16BE",
  "Shift_JIS",
  "EUC-JP",
  "Windows-1252",
  "Windows-1250",
  "Windows-1251",
  "GB18030",
  "Big5",
  "EUC-KR",
];

export interface SheetRow {
  /** The row's number in a spreadsheet application, from 1. */
  number: number;
  cells: string[];
}

export interface Sheet {
  /** The rows that are not blank, including any header. */
  rows: SheetRow[];
  /** The number of the first row with unbalanced quotes, which would swallow the rows after it. */
  brokenRow?: number;
}

/** Returns whether a file is an Excel workbook (ZIP or OLE) rather than text. */
export function isWorkbook(bytes: Uint8Array): boolean {
  return ["80,75,3,4", "208,207,17,224"].includes(bytes.subarray(0, 4).join());
}

function decodeStrictly(bytes: Uint8Array, encoding: string): string | undefined {
  try {
    return new TextDecoder(encoding, { fatal: true }).decode(bytes);
  } catch {
    return undefined;
  }
}

/** Guesses among the encodings in which Excel and Outlook save in Western and Japanese locales. */
export function detectEncoding(bytes: Uint8Array): string {
  if (bytes[0] === 0xfe && bytes[1] === 0xff) return "UTF-16BE";
  if ((bytes[0] === 0xff && bytes[1] === 0xfe) || bytes[1] === 0) return "UTF-16LE";
  if (bytes[0] === 0) return "UTF-16BE";
  if (decodeStrictly(bytes, "UTF-8") !== undefined) return "UTF-8";
  // An accented letter and the next one can be a valid kanji, but then it stands inside a Latin word.
  const japaneseWord = /(?<![a-z])[\u3040-\u9fff\uff66-\uff9f]{2}/i;
  return japaneseWord.test(decodeStrictly(bytes, "Shift_JIS") ?? "") ? "Shift_JIS" : "Windows-1252";
}

/** Removes what exporters add to keep a spreadsheet from evaluating a cell: `'+81…`, `'7001` and `="090…"`. */
const unescapeCell = (cell: string) =>
  cell
    .trim()
    .replace(/^'(?=[\d=+\-@＝＋－＠])/, "")
    .replace(/^="(.*)"$/, "$1");

export function parseSheet(bytes: Uint8Array, encoding: string): Sheet {
  const whole = new TextDecoder(encoding).decode(bytes).replace(/\r\n?/g, "\n");
  const [directive = "", declared] = /^sep=(.)\n/i.exec(whole) ?? [];
  const text = whole.slice(directive.length);
  // Papa Parse's own guess is misled by decimal commas and by rows of different lengths.
  const firstLine = /.+/.exec(text)?.[0].replace(/"[^"]*"/g, "") ?? "";
  const [guessed] = [",", ";", "\t", "|"].sort((a, b) => firstLine.split(b).length - firstLine.split(a).length);
  const { data, errors } = Papa.parse<string[]>(text, { delimiter: declared ?? guessed, newline: "\n" });
  const rows = data.map((cells, index) => ({ number: index + 1, cells: cells.map(unescapeCell) }));
  const broken = errors.find(({ type }) => type === "Quotes");
  return { rows: rows.filter(({ cells }) => cells.some(Boolean)), brokenRow: broken && (broken.row ?? 0) + 1 };
}

/** Returns a CSV file that Excel opens as UTF-8 and without evaluating any cell. */
export function toCsv(rows: string[][]): Blob {
  return new Blob(["\ufeff", Papa.unparse(rows, { quotes: true, escapeFormulae: /^[=+\-@\t\r＝＋－＠]/ })], {
    type: "text/csv",
  });
}
