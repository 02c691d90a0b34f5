/** The texts about a service are in the `messaging` catalog. A service from a newer server has generic ones. */
import { isMessageKey, t } from "@/i18n";
import { humanize } from "@/ui";
import type { Service } from "./queries";

function lookUp({ title }: Service, ...keys: string[]): string | undefined {
  const key = keys.map((suffix) => `messaging.${suffix}`).find(isMessageKey);
  return key && t(key, { service: title });
}

export const fieldLabel = (service: Service, key: string) =>
  lookUp(service, `${service.id}.${key}`, `field.${key}`) ?? humanize(key);

/** Says where to find a field's value. */
export const fieldHint = (service: Service, key: string) =>
  lookUp(service, `${service.id}.${key}.hint`, `field.${key}.hint`);

/**
 * Returns the tile's description (`about`), or instructions with one step on each line: those `before` the credentials,
 * those that enter the `webhook` by hand, and those that are needed `after` it in either case.
 */
export const serviceText = (service: Service, part: "about" | "before" | "webhook" | "after") =>
  lookUp(service, `${service.id}.${part}`);
