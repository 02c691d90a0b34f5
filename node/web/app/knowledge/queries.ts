import type { paths, Schemas } from "@kaiwa/sdk";
import { useQuery } from "@tanstack/react-query";
import { ApiError, api, errorMessage, keys, unwrap } from "@/data";
import { fieldProblems, inWorkspace, localized, useResourceList } from "@/forms";
import { t } from "@/i18n";

export type Article = Schemas["Article"];
export type Editable = Schemas["EditableArticle"];
type Versions = Pick<Editable, "draft_version" | "base_version">;

export const KNOWLEDGE = "/v1/admin/tenants/{tenant}/knowledge";
const ARTICLE = `${KNOWLEDGE}/articles/{name}` as const;

export type ListQuery = NonNullable<paths[`${typeof KNOWLEDGE}/articles`]["get"]["parameters"]["query"]>;

/** The state of an article that has never been saved. */
export const UNSAVED: Editable = {
  article: { title: {}, text: {} },
  published_version: 0,
  draft_version: 0,
  base_version: 0,
  is_public: false,
  votes: { helped: 0, did_not_help: 0 },
};

export const listArticles = (query: ListQuery) =>
  unwrap(api.GET(`${KNOWLEDGE}/articles`, { params: { ...inWorkspace().params, query } }));

/** Resolves to `null` if the article does not exist. */
export async function findArticle(name: string): Promise<Editable | null> {
  try {
    return await unwrap(api.GET(ARTICLE, inWorkspace({ name })));
  } catch (error) {
    if (error instanceof ApiError && error.code === "unknown_article") return null;
    throw error;
  }
}

export const saveDraft = (name: string, article: Article, { draft_version, base_version }: Versions) =>
  unwrap(api.PUT(`${ARTICLE}/draft`, { ...inWorkspace({ name }), body: { article, draft_version, base_version } }));

export const publishDraft = (name: string, { draft_version }: Versions) =>
  unwrap(api.POST(`${ARTICLE}/publish`, { ...inWorkspace({ name }), body: { draft_version } }));

export const discardDraft = (name: string) => unwrap(api.DELETE(`${ARTICLE}/draft`, inWorkspace({ name })));
export const unpublishArticle = (name: string) => unwrap(api.POST(`${ARTICLE}/unpublish`, inWorkspace({ name })));
export const deleteArticle = (name: string) => unwrap(api.DELETE(ARTICLE, inWorkspace({ name })));

export const moveArticle = (name: string, category?: string) =>
  unwrap(api.PUT(`${ARTICLE}/category`, { ...inWorkspace({ name }), body: { category } }));

export const placeArticle = (name: string, position?: number) =>
  unwrap(api.PUT(`${ARTICLE}/position`, { ...inWorkspace({ name }), body: { position } }));

/** Returns the first language in which an article lacks a title or a text. */
export const incompleteLanguage = ({ title, text }: Article) =>
  Object.keys(title).find((code) => !title[code]?.trim() || !text[code]?.trim());

export const listReasons = (name: string) => unwrap(api.GET(`${ARTICLE}/reasons`, inWorkspace({ name })));

export const fetchHelpCenter = () => unwrap(api.GET(`${KNOWLEDGE}/help-center`, inWorkspace()));

export function useHelpCenter() {
  return useQuery({
    queryKey: [...keys.settings, "help-center"],
    queryFn: fetchHelpCenter,
    staleTime: 0,
  });
}

export function useCategoryOptions() {
  const { data = [] } = useResourceList("article_category");
  return data.map(({ name, resource }) => ({ id: name, label: localized(resource.title) }));
}

/** The most JSON that the server stores for one article. */
const ARTICLE_MAX_BYTES = 120 << 10;

/** Says why an article could not be saved or published. `article` is its content, or the files that it comes from. */
export function saveError(error: unknown, article: unknown): string {
  const code = error instanceof ApiError ? error.code : "";
  // The number of articles has a limit with the same code. The margin is for the defaults that the server adds.
  const isLong = new Blob([JSON.stringify(article)]).size > ARTICLE_MAX_BYTES - 1024;
  if (code === "body_too_large" || (code === "too_large" && isLong)) return t("knowledge.tooLong");
  if (code === "unknown_resource") return t("knowledge.category.missing");
  return fieldProblems(error)[0]?.detail ?? errorMessage(error);
}
