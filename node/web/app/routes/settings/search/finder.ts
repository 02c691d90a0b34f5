import INDEX from "virtual:settings-index";
import MiniSearch, { type SearchOptions } from "minisearch";
import { fieldHint, fieldLabel } from "@/forms/schema/labels";
import { type Components, isConstant, resolve } from "@/forms/schema/model";
import { isLazyArea, isMessageKey, loadCatalog, t } from "@/i18n";
import type { Access } from "../pages";
import { type Place, placesFor } from "./places";
import { indexTerms, isUnspaced, queryTerms } from "./terms";

/** A page, or a field or an item on it. */
export interface Hit {
  place: Place;
  /** The label of the field. */
  field?: string;
  item?: Item;
}

/** Something that a page lists, such as a queue or a tag. */
export interface Item {
  /** The `href` of that page. */
  page: string;
  name: string;
  href: string;
}

/** The parts of the index that come from the server. */
export interface Extras {
  components?: Components;
  items?: Item[];
}

/** Returns the best matches first. `isStrict` leaves out guesses: misspellings, and matches of only some words. */
export type Finder = (query: string, options?: { isStrict?: boolean }) => Hit[];

const HITS_MAX = 12;
const HITS_PER_PAGE_MAX = 3;
const BOOST = { title: 6, synonyms: 4, label: 3, name: 2, about: 1.5, hint: 0.7, page: 0.5, text: 0.2 };
/** A generated form may repeat a setting that has a page of its own, such as a mailbox's signature. That page is first. */
const GENERATED_WEIGHT = 0.5;

const textOf = (keys: string[]) => keys.flatMap((key) => (isMessageKey(key) ? t(key) : [])).join("\n");

type Form = (typeof INDEX)[string]["forms"][number];

/** Returns the label and the hint of each field that a `SchemaForm` shows, and of those one level below. */
function generatedFields({ schema, omit, only }: Form, components: Components, depth = 1): [string, string][] {
  const { properties = {} } = resolve({ $ref: schema }, components);
  return Object.entries(properties).flatMap(([key, property]): [string, string][] => {
    if (omit.includes(key) || (only && !only.includes(key)) || isConstant(property)) return [];
    const { name, description } = resolve(property, components);
    const nested = name && depth ? generatedFields({ schema: name, omit: [] }, components, depth - 1) : [];
    return [[fieldLabel(key, schema), fieldHint(key, schema, description) ?? ""], ...nested];
  });
}

/** Loads the text of the pages that a user may open, and indexes it along with what `loadExtras` adds. */
export async function createFinder(access: Access, loadExtras?: (places: Place[]) => Promise<Extras>): Promise<Finder> {
  await Promise.all((["settings", "knowledge", "finder", "schema"] as const).map(loadCatalog));
  const places = placesFor(access);
  const { components = {}, items = [] } = (await loadExtras?.(places)) ?? {};
  const pages = places.map((place) => ({ place, fields: [], text: [], forms: [], ...INDEX[place.source ?? ""] }));
  const used = new Set(
    pages.flatMap(({ fields, text }) => [...fields.flat(), ...text]).map((key) => key.split(".")[0]),
  );
  await Promise.all([...used].filter(isLazyArea).map(loadCatalog));

  const documents = pages.flatMap(
    ({ place, fields, text, forms }): (Hit & Partial<Record<keyof typeof BOOST, string>> & { weight?: number })[] => {
      const labels = new Map<string, { hint: string; synonyms?: string; weight?: number }>();
      for (const [label, hint] of forms.flatMap((form) => generatedFields(form, components)))
        labels.set(label, { hint, weight: GENERATED_WEIGHT });
      for (const [key, ...hints] of fields)
        labels.set(textOf([key]), { hint: textOf(hints), synonyms: textOf([`finder.field.${key}`]) });
      const page = `${place.title}\n${place.synonyms}`;
      return [
        { place, title: place.title, synonyms: place.synonyms, about: place.about, text: textOf(text) },
        ...[...labels]
          .filter(([field]) => field && field !== place.title)
          .map(([field, texts]) => ({ place, field, label: field, page, ...texts })),
        ...items.filter((item) => item.page === place.href).map((item) => ({ place, item, name: item.name, page })),
      ];
    },
  );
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
      const { place, field, item, synonyms = "", weight = 1 } = document;
      const isExact = [item?.name ?? field ?? place.title, ...synonyms.split(/[,、]/)].some((name) =>
        sameTerms(name, query),
      );
      return { place, field, item, score: score * weight * (isExact ? 4 : 1) };
    });
    ranked.sort((a, b) => b.score - a.score);
    const best = ranked[0]?.score ?? 0;
    const good = ranked.filter(({ score }) => score > best / 20);
    return good
      .filter((hit, at) => good.slice(0, at).filter(({ place }) => place === hit.place).length < HITS_PER_PAGE_MAX)
      .slice(0, HITS_MAX);
  }

  return (query, { isStrict } = {}) => {
    const names = ["title", "synonyms", "label", "name"];
    if (isStrict) return search(query, { fields: [...names, "about", "page"] });
    const attempts: SearchOptions[] = [
      {},
      { fuzzy: (term) => term.length > 4 && !isUnspaced(term) && (term.length > 7 ? 2 : 1) },
      { fields: names, combineWith: "OR" },
    ];
    return attempts.reduce<Hit[]>((hits, options) => (hits.length ? hits : search(query, options)), []);
  };
}
