import { fold } from "../fold";

/** Returns how well a word matches: 3 for a whole term, 2 for a whole word, 1 for a part, and 0 for no match. */
function score(terms: string[], word: string): number {
  if (terms.includes(word)) return 3;
  const words = terms.flatMap((term) => term.split(/[\s:,-]+/));
  if (words.includes(word)) return 2;
  // In English, "cat" must not find "location". Chinese and Japanese have no spaces at which a word would start.
  const isLatin = /^\p{Script=Latin}/u.test(word);
  return Number(isLatin ? words.some((one) => one.startsWith(word)) : terms.some((term) => term.includes(word)));
}

/** Returns the items that match every word of `query`, best first. `terms` are folded, and begin with the name. */
export function search<Item extends { terms: string[] }>(items: Item[], query: string): Item[] {
  const phrase = fold(query).trim();
  const words = phrase.split(/[\s:,_-]+/).filter(Boolean);
  const scored = items.flatMap((item) => {
    const scores = words.map((word) => score(item.terms, word));
    // A keyword is left out of the data if the name has it, so a word of the name counts as much.
    const inName = words.filter((word) => score(item.terms.slice(0, 1), word) > 1).length;
    const total = scores.reduce((sum, one) => sum + one, inName + (item.terms[0] === phrase ? 10 : 0));
    return scores.includes(0) ? [] : { item, total };
  });
  return scored.sort((first, second) => second.total - first.total).map(({ item }) => item);
}
