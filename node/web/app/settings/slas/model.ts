import type { Schemas } from "@kaiwa/sdk";
import { t } from "@/i18n";
import { choicesOf, type Policy } from "../policy";

export type Sla = Schemas["SlaPolicy"];

/** The targets that most policies have. */
export const MAIN_METRICS = ["first_response", "next_response", "resolution"] as const;
export const OTHER_METRICS = ["periodic_update", "team_time"] as const;
export const DEFAULT_WARNING_PERCENT = 80;
export const HOUR_MS = 3_600_000;

/** Returns a new policy with common targets. The first one can be published as it is. */
export function newSla({ slas, calendars }: Policy): Sla {
  return {
    name: slas.length ? "" : t("slas.defaultName"),
    first_response_ms: HOUR_MS,
    next_response_ms: 4 * HOUR_MS,
    resolution_ms: 24 * HOUR_MS,
    calendar: choicesOf(calendars)[0]?.id ?? null,
    warning_percent: DEFAULT_WARNING_PERCENT,
  };
}
