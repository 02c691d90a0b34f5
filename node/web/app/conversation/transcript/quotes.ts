const FROM_HEADER = /^\*?(from|von|de|da|差出人|发件人)[\s*]*[:：]/i;
const SUBJECT_HEADER = /^\*?(subject|betreff|objet|oggetto|asunto|件名|主题)[\s*]*[:：]/i;
const ATTRIBUTION = /(wrote|schrieb|écrit|escribió|scritto|書きました|>)\s*[:：]?$/i;
const DIVIDER = /^(---.*---|_{10,})$/;
const QUOTED = /^[>＞]/;
/** The greatest distance, in lines, between the From and Subject headers of a quoted email. */
const HEADER_LINES = 8;

function quoteStart(lines: string[]): number {
  // Inline replies sit between quoted lines, so only a quote that runs to the end counts.
  const lastUnquoted = lines.findLastIndex((line) => line && !QUOTED.test(line));
  for (const [index, line] of lines.entries()) {
    if (FROM_HEADER.test(line) && lines.slice(index, index + HEADER_LINES).some((next) => SUBJECT_HEADER.test(next))) {
      return DIVIDER.test(lines[index - 1] ?? "") ? index - 1 : index;
    }
    if (line === "--" || (line && index > lastUnquoted)) return index;
    if (index === lastUnquoted && ATTRIBUTION.test(line) && lines.slice(index + 1).some(Boolean)) return index;
  }
  return lines.length;
}

/**
 * Splits an email into its new text and the trailing signature or quoted history.
 * This is a heuristic, so callers must collapse `quoted` rather than drop it.
 */
export function splitQuoted(email: string): { text: string; quoted: string } {
  const lines = email.split("\n");
  const start = quoteStart(lines.map((line) => line.trim()));
  const text = lines.slice(0, start).join("\n").trimEnd();
  return /[\p{L}\p{N}]/u.test(text)
    ? { text, quoted: lines.slice(start).join("\n").trim() }
    : { text: email, quoted: "" };
}
