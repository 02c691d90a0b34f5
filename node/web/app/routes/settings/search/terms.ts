/** Splits text into search terms. Scripts without spaces are split into pairs of characters. */

const UNSPACED = String.raw`\p{sc=Han}\p{sc=Hiragana}\p{sc=Katakana}ー`;
const RUNS = new RegExp(String.raw`[${UNSPACED}]+|(?:(?![${UNSPACED}])[\p{L}\p{N}])+`, "gu");
const IS_UNSPACED = new RegExp(`^[${UNSPACED}]`, "u");
/** A Japanese particle or verb ending after a noun. */
const PARTICLE = /(?<=[^\p{sc=Hiragana}])(?:[のをにがはでと](?!\p{sc=Hiragana})|(?:する|したい)$)/gu;

export const isUnspaced = (text: string) => IS_UNSPACED.test(text);

/** Folds case, width and accents. */
function runsOf(text: string): string[] {
  const plain = text.normalize("NFKD").replace(/[\u0300-\u036f]/g, "");
  return plain.normalize("NFC").toLowerCase().match(RUNS) ?? [];
}

/** Folds hiragana into katakana, and drops the long vowel mark, whose use varies. */
const foldKana = (run: string) =>
  run.replaceAll("ー", "").replace(/[ぁ-ゖ]/g, (kana) => String.fromCharCode(kana.charCodeAt(0) + 0x60));

/** Removes the commonest English endings. */
const stem = (word: string) => word.replace(/(?<=\w{2})ies$/, "y").replace(/(?<=\w{2}[^s])s$/, "");

const pairsOf = (items: string[]) => items.slice(1).map((item, index) => items[index] + item);

/** Returns the terms under which a text is found. Neighbors are also joined, so that "timezone" finds "time zone". */
export function indexTerms(text: string): string[] {
  return text.split(/[,、\n]/).flatMap((phrase) => {
    const runs = runsOf(phrase);
    const words = runs.filter((run) => !isUnspaced(run));
    const characters = runs.filter(isUnspaced).map((run) => [...foldKana(run)]);
    return [...[...words, ...pairsOf(words)].map(stem), ...characters.flatMap((run) => [...run, ...pairsOf(run)])];
  });
}

/** Returns the terms of a query, without its `fillers` unless it has nothing else. */
export function queryTerms(query: string, fillers: string[] = []): string[] {
  const runs = runsOf(query.replace(PARTICLE, " "));
  const suffixes = fillers.filter(isUnspaced);
  const meant = runs
    .map((run) =>
      suffixes.reduce((rest, suffix) => (rest.endsWith(suffix) ? rest.slice(0, -suffix.length) : rest), run),
    )
    .filter((run) => run && !fillers.includes(run));
  return (meant.length ? meant : runs).flatMap((run) => {
    if (!isUnspaced(run)) return stem(run);
    const characters = [...foldKana(run)];
    return characters.length > 1 ? pairsOf(characters) : characters;
  });
}
