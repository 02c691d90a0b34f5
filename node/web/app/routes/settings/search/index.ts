/** The search of pages and fields across Settings, Automation, Knowledge and Account. */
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

/** Returns the matches of a query as commands that open them. */
export function findCommands(find: Finder, ...query: Parameters<Finder>): Command[] {
  const hidden = queryClient.getQueryData<Schemas["DirectoryNames"]>(keys.directory)?.hidden_modules;
  return find(...query).map(({ place: { href, title, trail, icon, module }, field }) => ({
    id: `${href} ${field}`,
    label: field ?? title,
    detail:
      (field ? [...trail, title] : trail).join(" › ") +
      (module && hidden?.includes(module) ? ` · ${t("settings.module.off")}` : ""),
    group: t("shell.nav.settings"),
    icon,
    run: () => reveal(href, field),
  }));
}

/** Resolves to the command menu's search of settings. */
export async function loadCommandSearch(): Promise<(text: string) => Command[]> {
  const find = await queryClient.fetchQuery(finderQuery());
  return (text) => findCommands(find, text, { isStrict: true }).slice(0, MENU_HITS_MAX);
}
