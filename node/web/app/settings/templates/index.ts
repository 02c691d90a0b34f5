import { t } from "@/i18n";
import type { Resource } from "../kit";
import samples from "./samples.generated.json";

const CHANNELS = new Map<string, unknown>(Object.entries(samples.channel));
const FLOWS = new Map<string, unknown>(Object.entries(samples.flow));

/** Returns a sample from `ops/channels`. `inboundUrl` is the workspace's webhook URL without the channel's name. */
export function channelTemplate(name: string, inboundUrl: string): Resource<"channel"> | undefined {
  if (!CHANNELS.has(name)) return undefined;
  return JSON.parse(JSON.stringify(CHANNELS.get(name)).replace("https://YOUR-ADDRESS/v1/channels/ten_…", inboundUrl));
}

/** Returns a sample from `ops/bots`. */
export const flowTemplate = (name: string) => FLOWS.get(name) as Resource<"flow"> | undefined;

/** Returns an error for each of a template's secrets that has not been filled in. */
export function missingSecrets(pointer: string, secrets: Record<string, string> = {}) {
  return Object.fromEntries(
    Object.entries(secrets).map(([alias, name]) => [`${pointer}/${alias}`, !name && t("settings.required")]),
  );
}
