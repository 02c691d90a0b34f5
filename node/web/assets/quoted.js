// What a mail repeats of the one before, and its signature. Both are folded and never taken away: rules for this are guesses, and the wrong guess may
// be the customer's question.

const HEADS = {
  from: /^\s*\*?(from|von|de|da|差出人|发件人)\s*\*?\s*[:：]/i,
  subject: /^\s*\*?(subject|betreff|objet|oggetto|asunto|件名|主题)\s*\*?\s*[:：]/i,
};
const BEFORE_QUOTE = /(wrote|schrieb|écrit|escribió|scritto|書きました|>)\s*[:：]?\s*$/i;
const LINE_BEFORE = /^\s*(-{3,}.*-{3,}|_{10,})\s*$/;
const HEAD_LINES = 8; // within so many lines a repeated mail says from whom and about what it was

const isQuoted = (line) => /^\s*[>＞]/.test(line);

/** Where the end begins that is not new: the number of a line. */
function oldFrom(lines) {
  const last = lines.findLastIndex((line) => line.trim() && !isQuoted(line));
  for (let at = 0; at < lines.length; at++) {
    const next = lines.slice(at, at + HEAD_LINES);
    const isHead = HEADS.from.test(lines[at]) && next.some((line) => HEADS.subject.test(line));
    if (isHead) return at && LINE_BEFORE.test(lines[at - 1]) ? at - 1 : at;
    if (/^-- ?$/.test(lines[at])) return at;
    // Between quoted lines there may be answers: only what is quoted to the end is old.
    if (isQuoted(lines[at]) && at > last) return at;
    if (at === last && isQuoted(lines.slice(at + 1).find((line) => line.trim()) ?? "") && BEFORE_QUOTE.test(lines[at])) return at;
  }
  return lines.length;
}

/** `[new, old]`; all is new when hardly anything else would be left. */
export function parted(text) {
  const lines = text.split("\n");
  const at = oldFrom(lines);
  const [said, old] = [lines.slice(0, at).join("\n").trimEnd(), lines.slice(at).join("\n").trim()];
  return /[\p{L}\p{N}]/u.test(said) ? [said, old] : [text, ""];
}
