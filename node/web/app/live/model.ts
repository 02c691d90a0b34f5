import type { Schemas } from "@kaiwa/sdk";
import { statusName, statusOf } from "@/agent/status";
import { customerName } from "@/data";
import { locale, t } from "@/i18n";
import { formatDuration, formatNumber } from "@/ui";

export type Wallboard = Schemas["Wallboard"];
export type Agent = Schemas["WallboardAgent"];

export const AGENT_STATES = ["idle", "active", "draining", "away", "disconnected", "offline"] as const;
export type AgentState = (typeof AGENT_STATES)[number];

/** Returns an agent's presence, with `available` split by whether they have work. */
export function stateOf({ presence, load }: Agent): AgentState {
  if (presence === "available") return load > 0 ? "active" : "idle";
  if (typeof presence === "string") return presence;
  return "away" in presence ? "away" : "disconnected";
}

/** Returns the status that `presence_since_ms` refers to, such as "Available" or "Lunch". */
export function statusLabel(agent: Agent): string {
  const status = statusName(statusOf(agent.presence));
  return stateOf(agent) === "disconnected" ? t("live.agents.disconnected", { status }) : status;
}

const { compare } = new Intl.Collator(locale, { numeric: true });
export const byName = (a: { name: string }, b: { name: string }) => compare(a.name, b.name);

/** Names a waiting customer. The API omits the customer for users who may only read reports. */
export function waitingName({ customer, contact_name }: { customer?: string | null; contact_name?: string | null }) {
  return customer ? customerName({ customer, contact_name }) : t("live.customer");
}

export const percent = (share?: number | null) => (share == null ? "–" : formatNumber(share, { style: "percent" }));
export const duration = (ms?: number | null) => (ms == null ? "–" : formatDuration(ms));

export const isOverTarget = ({ now, sla_threshold_ms }: Schemas["WallboardQueue"]) =>
  (now.longest_wait_ms ?? 0) > sla_threshold_ms;
export const isUnstaffed = ({ now }: Schemas["WallboardQueue"]) => now.waiting > 0 && now.available === 0;
