const CJK = String.raw`\p{sc=Han}\p{sc=Hiragana}\p{sc=Katakana}\p{sc=Hangul}ー`;
const WIDE = new RegExp(String.raw`[${CJK}\p{Emoji_Presentation}\u3000-\u30ff\uff01-\uff60]`, "u");
/** A run of East Asian characters, of digits, or of other letters. */
const WORD = new RegExp(String.raw`[${CJK}]+|\p{N}+|(?:(?![${CJK}])[\p{L}\p{M}])+`, "gu");
const GROUPED_DIGITS = /\d(?:[\s().-]*\d)+/g;

/** Replaces each character with one of about the same width and direction, so that lines break in the same places. */
export function maskText(text: string): string {
  return text.replace(/[^\s、。「」（）]/gu, (character) => {
    if (/[\p{M}\p{Cf}]/u.test(character)) return "";
    if (/[\uff61-\uff9f]/.test(character)) return "ﾛ";
    if (WIDE.test(character)) return "＊";
    return /[\p{sc=Arabic}\p{sc=Hebrew}]/u.test(character) ? "ס" : "x";
  });
}

/** Returns the overlapping pieces by which a word is recognized after a page has shortened or regrouped it. */
function fragmentsOf(original: string): string[] {
  const word = original.normalize("NFKC").toUpperCase();
  const size = WIDE.test(word) ? 2 : /\p{N}/u.test(word) ? 4 : 6;
  if (word.length < 2 && size > 2) return [];
  return Array.from({ length: Math.max(1, word.length - size + 1) }, (_, start) => word.slice(start, start + size));
}

/** What the customer has typed, for masking it wherever the page repeats it. */
export class TypedText {
  readonly fragments = new Set<string>();

  add(text: string): void {
    // A page may remove the separators from a phone or card number.
    const withJoinedDigits = `${text} ${text.replace(/(\d)[\s().-]+(?=\d)/g, "$1")}`;
    for (const fragment of withJoinedDigits.match(WORD)?.flatMap(fragmentsOf) ?? []) this.fragments.add(fragment);
  }

  /** Masks the words of `text` that repeat typed text. Latin words and numbers shorter than `minLength` are kept. */
  redact(text: string, minLength = 0): string {
    if (this.fragments.size === 0) return text;
    return text.replace(WORD, (word) =>
      (word.length >= minLength || WIDE.test(word)) && this.#has(word) ? maskText(word) : word,
    );
  }

  /** Like `redact`, but also recognizes a word that continues in the adjacent text, and a number in any grouping. */
  redactBetween(text: string, { before = "", after = "" } = {}): string {
    const whole = before + text + after;
    const isTyped = new Uint8Array(whole.length);
    for (const { 0: match, index } of [...whole.matchAll(WORD), ...whole.matchAll(GROUPED_DIGITS)]) {
      if (this.#has(match.replace(/[\s().-]/g, ""))) isTyped.fill(1, index, index + match.length);
    }
    return text.replace(WORD, (word, index) => (isTyped[before.length + index] ? maskText(word) : this.redact(word)));
  }

  #has(word: string): boolean {
    return [...fragmentsOf(word), ...(WIDE.test(word) ? word : [])].some((fragment) => this.fragments.has(fragment));
  }

  /** Returns whether `text` repeats typed text, also if it is percent-encoded. */
  occursIn(text: string, minLength = 0): boolean {
    const decoded = text.includes("%") ? [...new URLSearchParams(text)].join() : text;
    return this.redact(decoded, minLength) !== decoded;
  }
}
