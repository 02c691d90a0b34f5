/** The search of pages, fields and items across Settings, Automation, Knowledge and Account. */
import type { Schemas } from "@kaiwa/sdk";
import { queryOptions } from "@tanstack/react-query";
import { getSession, keys, queryClient } from "@/data";
import { t } from "@/i18n";
import type { Command } from "@/navigation/commands";
import { createFinder, type Finder } from "./finder";
import { reveal } from "./reveal";

const MENU_HITS_MAX = 6;

export function finderQuery() {
  const { permissions, all_queues } = getSession();
  return queryOptions({
    queryKey: ["settings-finder", permissions, all_queues],
    queryFn: () => createFinder({ permissions, all_queues }),
    staleTime: Infinity,
  });
}

/** Like `finderQuery`, with the workspace's items and generated fields. It is slower, so the other one stands in. */
export function fullFinderQuery() {
  const { permissions, all_queues } = getSession();
  return queryOptions({
    queryKey: ["settings-finder", permissions, all_queues, "full"],
    queryFn: async () => createFinder({ permissions, all_queues }, (await import("./items")).loadExtras),
    // The lists that it reads are fetched again only after they have changed.
    staleTime: 0,
  });
}

/** Returns the matches of a query as commands that open them. */
export function findCommands(find: Finder, ...query: Parameters<Finder>): Command[] {
  const hidden = queryClient.getQueryData<Schemas["DirectoryNames"]>(keys.directory)?.hidden_modules;
  return find(...query).map(({ place: { href, title, trail, icon, module }, field, item }) => ({
    id: `${item?.href ?? href} ${field} ${item?.name}`,
    label: item?.name ?? field ?? title,
    detail:
      (field || item ? [...trail, title] : trail).join(" › ") +
      (module && hidden?.includes(module) ? ` · ${t("settings.module.off")}` : ""),
    group: t("shell.nav.settings"),
    icon,
    run: () => reveal(item?.href ?? href, field),
  }));
}

/** Resolves to the command menu's search of settings. */
export async function loadCommandSearch(): Promise<(text: string) => Command[]> {
  const find = await queryClient.fetchQuery(finderQuery());
  let isRequested = false;
  return (text) => {
    // Opening the menu costs no requests.
    if (text.length > 2 && !isRequested) {
      isRequested = true;
      void queryClient.prefetchQuery(fullFinderQuery());
    }
    const best = queryClient.getQueryData(fullFinderQuery().queryKey) ?? find;
    return findCommands(best, text, { isStrict: true }).slice(0, MENU_HITS_MAX);
  };
}
