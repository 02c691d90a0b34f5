const header = (names: string) => new RegExp(`^\\*?(${names})[\\s*]*[:：]`, "i");
const FROM_HEADER = header("from|von|de|da|van|från|fra|od|от|差出人|发件人|寄件者|보낸 사람");
/** A contact form also writes From and Subject lines, so a quoted email must have all of these too. */
const OTHER_HEADERS = [
  "sent|date|datum|data|gesendet|envoyé|enviad[oa]( e[lm])?|fecha|inviato|verzonden|skickat|sendt|wysłano|отправлено|送信日時|日時|日付|发送时间|寄件日期|보낸 날짜",
  "to|an|à|a|para|aan|till?|do|кому|宛先|收件人|收件者|받는 사람",
  "subject|betreff|objet|oggetto|ass?unto|onderwerp|ämne|emne|temat|тема|件名|主题|主旨|제목",
].map(header);
/** The greatest length of a quoted email's headers, in lines. */
const HEADER_LINES = 10;
/** The greatest length of a wrapped attribution, such as "On Monday, Hana wrote:", in lines. */
const ATTRIBUTION_LINES = 3;
const ATTRIBUTION_START = /^(?=.*\d{4})((On|At|Am|Le|El|Em|Il|Op|Den|Dnia) |\d)|<[^<>\s@]+@/;
const WROTE =
  /wrote|schrieb|écrit|escribió|escreveu|scritto|schreef|skrev|napisał|написал|пише|写道|書きました|>[:：]$/i;
const DIVIDER = /^(---.*---|_{10,})$/;
const FORWARDED =
  /^[>\s-]*(begin )?(forwarded message|weitergeleitete nachricht|message transféré|転送(された)?メッセージ)/i;
const QUOTED = /^[>＞]/;
const FORWARD_PREFIX = /^\s*(\[[^\]]*\]\s*)?(fwd?|wg|tr|rv|enc|転送|转发)\s*[:：]/i;
const POINTS_BELOW = /\b(in-?line|below|in red|unten|ci-dessous|abajo)\b|インライン|赤字|文中/i;

/** Returns the first line of the attribution that ends at line `last`, or the next line if there is none. */
function attributionStart(lines: string[], last: number): number {
  if (!/[:：]$/.test(lines[last] ?? "")) return last + 1;
  for (let first = last; first > last - ATTRIBUTION_LINES && lines[first]; first--) {
    const isStart = ATTRIBUTION_START.test(lines[first] ?? "") && !lines[first]?.startsWith("<");
    if (isStart && WROTE.test(lines.slice(first, last + 1).join(" "))) return first;
  }
  return last + 1;
}

function quoteStart(lines: string[]): number {
  // Inline replies sit between quoted lines, so only a quote that runs to the end counts.
  const lastUnquoted = lines.findLastIndex((line) => line && !QUOTED.test(line));
  for (const [index, line] of lines.entries()) {
    if (FORWARDED.test(line)) break;
    if (line && index > lastUnquoted) return attributionStart(lines, lastUnquoted);
    if (!FROM_HEADER.test(line)) continue;
    const block = lines.slice(index, index + HEADER_LINES);
    if (OTHER_HEADERS.every((pattern) => block.some((next) => pattern.test(next))))
      return DIVIDER.test(lines[index - 1] ?? "") ? index - 1 : index;
  }
  return lines.length;
}

/**
 * Splits an email into its new text and the trailing quoted history. A signature counts as new text, because a
 * postscript can follow it. This is a heuristic, so callers must collapse `quoted` rather than drop it.
 */
export function splitQuoted(email: string): { text: string; quoted: string } {
  const lines = email.split("\n");
  const trimmed = lines.map((line) => line.trim());
  // Gmail and others put the signature after the quote.
  const lastQuoted = trimmed.findLastIndex((line) => QUOTED.test(line));
  const next = trimmed.findIndex((line, index) => line && index > lastQuoted);
  const end = lastQuoted >= 0 && trimmed[next] === "--" ? next : lines.length;
  const start = quoteStart(trimmed.slice(0, end));
  const above = lines.slice(0, start).join("\n").trimEnd();
  if (!/[\p{L}\p{N}]/u.test(above)) return { text: email, quoted: "" };
  return { text: [above, ...lines.slice(end)].join("\n").trimEnd(), quoted: lines.slice(start, end).join("\n").trim() };
}

/** Returns whether the quoted part is probably new to the reader: a forwarded email, or answers written into it. */
export function quoteMatters(subject: string, email: string): boolean {
  return FORWARD_PREFIX.test(subject) || POINTS_BELOW.test(splitQuoted(email).text);
}
