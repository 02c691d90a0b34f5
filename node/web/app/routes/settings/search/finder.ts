import INDEX from "virtual:settings-index";
import MiniSearch, { type SearchOptions } from "minisearch";
import { isMessageKey, LAZY_CATALOGS, loadCatalog, t } from "@/i18n";
import type { Access } from "../pages";
import { type Place, placesFor } from "./places";
import { indexTerms, isUnspaced, queryTerms } from "./terms";

/** A page, or a field on it. */
export interface Hit {
  place: Place;
  /** The label of the field. */
  field?: string;
}

/** Returns the best matches first. `isStrict` leaves out guesses: misspellings, and matches of only some words. */
export type Finder = (query: string, options?: { isStrict?: boolean }) => Hit[];

const HITS_MAX = 12;
const HITS_PER_PAGE_MAX = 3;
const BOOST = { title: 6, synonyms: 4, label: 3, about: 1.5, hint: 0.7, page: 0.5, text: 0.2 };

const textOf = (keys: string[]) => keys.flatMap((key) => (isMessageKey(key) ? t(key) : [])).join("\n");

/** Loads the text of the pages that a user may open, and indexes it. */
export async function createFinder(access: Access): Promise<Finder> {
  await Promise.all((["settings", "knowledge", "finder"] as const).map(loadCatalog));
  const pages = placesFor(access).map((place) => ({ place, fields: [], text: [], ...INDEX[place.source ?? ""] }));
  const used = new Set(
    pages.flatMap(({ fields, text }) => [...fields.flat(), ...text]).map((key) => key.split(".")[0]),
  );
  const catalogs = Object.keys(LAZY_CATALOGS) as (keyof typeof LAZY_CATALOGS)[];
  await Promise.all(catalogs.filter((area) => used.has(area)).map(loadCatalog));

  const documents = pages.flatMap(({ place, fields, text }): (Hit & Partial<Record<keyof typeof BOOST, string>>)[] => [
    { place, title: place.title, synonyms: place.synonyms, about: place.about, text: textOf(text) },
    ...[...new Map(fields.map((keys) => [textOf([keys[0]]), keys]))]
      .filter(([field]) => field && field !== place.title)
      .map(([field, [key, ...hints]]) => ({
        place,
        field,
        label: field,
        synonyms: textOf([`finder.field.${key}`]),
        hint: textOf(hints),
        page: `${place.title}\n${place.synonyms}`,
      })),
  ]);
  const index = new MiniSearch({ fields: Object.keys(BOOST), tokenize: indexTerms });
  index.addAll(documents.map((document, id) => ({ ...document, id })));
  const fillers = t("finder.fillers").split(",");
  const sameTerms = (a: string, b: string) => queryTerms(a, fillers).join("") === queryTerms(b, fillers).join("");

  function search(query: string, options: SearchOptions): Hit[] {
    const results = index.search(query, {
      tokenize: (text) => queryTerms(text, fillers),
      prefix: (term) => !isUnspaced(term),
      combineWith: "AND",
      boost: BOOST,
      // A long list of synonyms must not count against a page.
      bm25: { k: 0.3, b: 0.3, d: 0.5 },
      // The page's name narrows down its fields, but does not find them all.
      filter: ({ match }) => Object.values(match).some((fields) => fields.some((field) => field !== "page")),
      ...options,
    });
    const ranked = results.flatMap(({ id, score }) => {
      const document = documents[id];
      if (!document) return [];
      const { place, field, synonyms = "" } = document;
      const isExact = [field ?? place.title, ...synonyms.split(/[,、]/)].some((name) => sameTerms(name, query));
      return { place, field, score: score * (isExact ? 4 : 1) };
    });
    ranked.sort((a, b) => b.score - a.score);
    const best = ranked[0]?.score ?? 0;
    const good = ranked.filter(({ score }) => score > best / 20);
    return good
      .filter((hit, at) => good.slice(0, at).filter(({ place }) => place === hit.place).length < HITS_PER_PAGE_MAX)
      .slice(0, HITS_MAX);
  }

  return (query, { isStrict } = {}) => {
    const names = ["title", "synonyms", "label"];
    if (isStrict) return search(query, { fields: [...names, "about", "page"] });
    const attempts: SearchOptions[] = [
      {},
      { fuzzy: (term) => term.length > 4 && !isUnspaced(term) && (term.length > 7 ? 2 : 1) },
      { fields: names, combineWith: "OR" },
    ];
    return attempts.reduce<Hit[]>((hits, options) => (hits.length ? hits : search(query, options)), []);
  };
}
