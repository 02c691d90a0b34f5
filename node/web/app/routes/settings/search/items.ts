/** What the search can learn only from the server: the workspace's items, and the fields of generated forms. */
import INDEX from "virtual:settings-index";
import type { Schemas } from "@kaiwa/sdk";
import { displayName, keys, labelOf, queryClient, VERSIONED } from "@/data";
import { EDITORS, LISTS, pathOf } from "@/forms/dependents";
import { localized } from "@/forms/LocalizedField";
import { type Kind, resourceListQuery } from "@/forms/resources";
import { componentsQuery } from "@/forms/schema/query";
import { pathOf as mailboxPath } from "@/settings/email/queries";
import { personPath } from "@/settings/people/queries";
import { policyQuery } from "@/settings/policy/queries";
import type { Extras, Item } from "./finder";
import type { Place } from "./places";

/** The entries of `LISTS` that are no resources, or whose only item has no name of its own. */
const UNNAMED = ["help_center", "retention_policy", "routing_rule", "sla", "webrtc", "flow"];

async function resourcesOf(kind: Kind, page: string): Promise<Item[]> {
  const all = await queryClient.fetchQuery({ ...resourceListQuery(kind), ...VERSIONED });
  return all.map(({ name, display_name, resource }) => {
    const { title, email } = resource as { title?: string | Record<string, string>; email?: { address: string } };
    if (kind === "channel" && email)
      return { page: "/settings/email", name: display_name ?? email.address, href: mailboxPath(name) };
    const shown = typeof title === "object" ? localized(title) : title;
    // A widget's title is its heading for customers.
    return {
      page,
      name: (kind !== "widget" && shown) || labelOf(kind, { name, display_name }),
      href: pathOf({ kind, name }) ?? page,
    };
  });
}

async function policyItems(): Promise<Item[]> {
  const { queues, calendars, skills, slas, rules } = (await queryClient.fetchQuery(policyQuery)).policy;
  const on = (page: string, parts: object) =>
    Object.entries(parts).map(([id, { name }]) => ({ page, name, href: `${page}/${id}` }));
  return [
    ...on("/settings/queues", queues),
    ...on("/settings/business-hours", calendars),
    ...on("/settings/slas", slas).map((sla) => ({ ...sla, name: displayName("sla", sla.name) })),
    ...on("/automation/routing", rules),
    ...Object.keys(skills).map((name) => ({
      page: "/settings/skills",
      name: displayName("skill", name),
      href: "/settings/skills",
    })),
  ];
}

function people(): Item[] {
  const agents = queryClient.getQueryData<Schemas["DirectoryNames"]>(keys.directory)?.agents ?? [];
  return agents.flatMap(({ agent, name, bot }) =>
    bot ? [] : { page: "/settings/people", name, href: personPath(agent) },
  );
}

/** Loads what belongs to `places`. A list that the user may not read is left out. */
export async function loadExtras(places: Place[]): Promise<Extras> {
  const has = (page?: string) => places.some(({ href }) => href === page);
  const lists = Object.entries({ ...LISTS, ...EDITORS }).flatMap(([kind, page]) =>
    page && has(page) && !UNNAMED.includes(kind) ? resourcesOf(kind as Kind, page) : [],
  );
  if (has("/settings/queues")) lists.push(policyItems());
  const hasForms = places.some(({ source = "" }) => INDEX[source]?.forms.length);
  const [components, settled] = await Promise.all([
    hasForms ? queryClient.fetchQuery(componentsQuery).catch(() => undefined) : undefined,
    Promise.allSettled(lists),
  ]);
  const items = settled.flatMap((list) => (list.status === "fulfilled" ? list.value : []));
  return { components, items: [...items, ...people()] };
}
