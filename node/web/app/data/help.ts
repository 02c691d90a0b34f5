// Dead ends name their way out: what the user can do, or whom they can ask.

import type { Permission, Schemas } from "@kaiwa/sdk";
import { locale, t } from "@/i18n";
import { credential } from "./client";
import { keys, queryClient } from "./queries";
import { useDirectory } from "./settings";

const NAMES_MAX = 3;

const cachedDirectory = () => queryClient.getQueryData<Schemas["DirectoryNames"]>(keys.directory);

/** Names some of the workspace's other administrators, as in "Ada or Alex". */
function administrators(directory = cachedDirectory()): string {
  const names = directory?.agents
    .filter(({ agent, administrator, disabled }) => administrator && !disabled && agent !== credential.user?.agent)
    .slice(0, NAMES_MAX)
    .map(({ name }) => name);
  return names?.length ? new Intl.ListFormat(locale, { type: "disjunction" }).format(names) : t("errors.next.anyone");
}

/** Returns whom to ask for access, as in "Ada or Alex". */
export const useAdministrators = () => administrators(useDirectory().data);

/** Returns the sentence that follows a problem which `permission` solves in Settings. Messages call it `{next}`. */
export function nextStep(permission: Permission = "settings:write"): string {
  return credential.user?.permissions.includes(permission)
    ? t("errors.next.self")
    : t("errors.next.ask", { names: administrators() });
}
