import { getSession } from "@/data";
import { editPath } from "@/navigation/location";

export const ARTICLES_PATH = "/knowledge/articles";

/** Returns the URL at which any member reads or edits an article. */
export const staffUrl = (name: string) => location.origin + editPath(ARTICLES_PATH, name);

/** Returns the URL at which an editor sees an article's draft in the help center's layout. */
export const previewUrl = (name: string, language: string) =>
  `${location.origin}/help/${getSession().tenant}/preview/${encodeURIComponent(name)}?${new URLSearchParams({ language })}`;
