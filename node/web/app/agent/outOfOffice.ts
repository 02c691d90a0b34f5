import type { Schemas } from "@kaiwa/sdk";
import { t } from "@/i18n";
import { formatDate } from "@/ui";

type Member = Pick<Schemas["DirectoryName"], "out_of_office">;

/** Returns a member's absence, unless it has ended. */
export function absenceOf(member?: Member): Schemas["OutOfOffice"] | undefined {
  const absence = member?.out_of_office;
  return absence && (absence.until_ms ?? Infinity) > Date.now() ? absence : undefined;
}

/** Returns "Out of office" with the day of return, or `undefined` if the member is not out of office. */
export function absenceLabel(member?: Member): string | undefined {
  const absence = absenceOf(member);
  if (!absence) return undefined;
  return absence.until_ms ? t("agent.absence.until", { date: formatDate(absence.until_ms) }) : t("agent.absence");
}
