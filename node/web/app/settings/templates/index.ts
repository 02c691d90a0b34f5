import type { Resource } from "@/forms";
import { t } from "@/i18n";
import samples from "./samples.generated.json";

const FLOWS = new Map<string, unknown>(Object.entries(samples));

/** Returns a sample from `ops/bots`. */
export const flowTemplate = (name: string) => FLOWS.get(name) as Resource<"flow"> | undefined;

/** Returns an error for each of a template's secrets that has not been filled in. */
export function missingSecrets(pointer: string, secrets: Record<string, string> = {}) {
  return Object.fromEntries(
    Object.entries(secrets).map(([alias, name]) => [`${pointer}/${alias}`, !name && t("settings.required")]),
  );
}
