import type { Presence, Schemas } from "@kaiwa/sdk";
import { command, displayName, errorMessage, useAgentState } from "@/data";
import { t } from "@/i18n";
import { toast } from "@/ui";
import { enableAlerts } from "./alerts";

/** A status that an agent can choose. A custom status is `away` with its name as the reason. */
export type Status = Schemas["RequestedPresence"] | { state: "offline" };

export const STATUS_DOTS = { available: "available", away: "away", draining: "busy", offline: "offline" } as const;

/** The status of an agent who works on what they take and receives nothing else. The server knows this reason. */
export const BUSY = { state: "away", reason: "busy" } as const;

/** Returns the statuses that receive no new conversations: Busy, a plain Away, and the workspace's own. */
export function awayStatuses(custom: { name: string }[] = []) {
  const names = custom.map(({ name }) => name);
  // A workspace's own "Away" replaces the built-in one.
  const builtIn = [BUSY.reason, "away"].filter((reason) => !names.some((name) => name.toLowerCase() === reason));
  return [...builtIn, ...names].map((reason) => ({ state: "away", reason }) as const);
}

/** Converts a presence. `disconnected` ends when this tab connects, so it maps to the status that then returns. */
export function statusOf(presence: Presence): Status {
  if (typeof presence === "string") return { state: presence };
  return "away" in presence ? { state: "away", reason: presence.away } : statusOf(presence.disconnected.was);
}

export const statusId = (status: Status) => (status.state === "away" ? `away:${status.reason}` : status.state);

/** Returns a status's name. The default statuses and the server's own reasons are translated. */
export function statusName(status: Status): string {
  if (status.state !== "away" || !status.reason) return t(`agent.status.${status.state}`);
  return displayName("agent_status", status.reason);
}

/** Changes the user's status, going online if necessary. A failure is shown as a toast. */
export async function setStatus(status: Status): Promise<void> {
  if (status.state === "available") void enableAlerts();
  const type = useAgentState.getState().presence === "offline" ? "sign_in" : "presence";
  try {
    await command(status.state === "offline" ? { type: "sign_out" } : { type, presence: status });
  } catch (error) {
    toast.error(t("agent.status.failed"), { description: errorMessage(error) });
  }
}
