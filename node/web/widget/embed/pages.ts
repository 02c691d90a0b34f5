import { readStored, writeStored } from "@kaiwa/sdk";
import type { PageView } from "../context";
import type { Messenger } from "../messenger";

/** The server's limit. */
const PAGES_MAX = 10;
/** How long after a navigation the title can still change. Later changes are mostly unread counts. */
const TITLE_MS = 3000;

/** Returns the page's address. A fragment such as `#/cart` is the page of a single-page application. Any other may hold a token. */
export const currentPage = () =>
  location.origin + location.pathname + (/^#!?\/[^?=]*(?=\?|$)/.exec(location.hash) ?? "");

/** Remembers the tab's recent pages. They stay in the browser unless the visitor has a conversation (`../visit`). */
export function trackPages(messenger: Messenger): void {
  const key = `${messenger.options.storageKey}:pages`;
  function check() {
    const url = currentPage();
    const pages = readStored<PageView[]>(key) ?? [];
    const last = pages.at(-1);
    const at = last?.url === url ? last.at : Date.now();
    if (Date.now() - at > TITLE_MS) return;
    const others = pages.filter((page) => page.url !== url);
    writeStored(key, [...others, { url, title: document.title, at }].slice(-PAGES_MAX));
  }
  check();
  // A single-page application changes its URL without an event.
  messenger.every(1000, check);
}
