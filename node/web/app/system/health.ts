import type { Schemas } from "@kaiwa/sdk";

type Status = Pick<Schemas["StatusBody"], "health" | "versions" | "repairing">;
type Shard = Pick<Schemas["ShardBody"], "shard" | "closed" | "leader" | "voters">;

/** The states of `kaiwa cluster status`, and `degraded` for a shard that has a leader but an impaired voter. */
export const TONES = {
  down: "danger",
  closed: "danger",
  no_leader: "danger",
  repairing: "warning",
  behind: "warning",
  low_disk: "warning",
  draining: "warning",
  degraded: "warning",
  up: "neutral",
  healthy: "success",
} as const;

export type State = keyof typeof TONES;

const isState = (state: string): state is State => Object.hasOwn(TONES, state);

/** Returns a node's most serious condition, the shards that it concerns, and why the first of them is closed. */
export function nodeHealth({ health, versions }: Status, node: number) {
  // During a rolling upgrade, a 1.0 node may respond. It knows only which nodes answered its last poll.
  const { state = versions?.[node] ? "up" : "down", shards = [], reason } = health?.[node] ?? {};
  return { state: isState(state) ? state : "up", shards, reason };
}

/** Returns the state of a shard that has a replica on the responding node. */
export function shardState(status: Status, { shard, closed, leader, voters }: Shard): State {
  if (status.repairing?.includes(shard)) return "repairing";
  if (closed) return "closed";
  if (leader == null) return "no_leader";
  const conditions = voters.map((node) => nodeHealth(status, node));
  return conditions.some(({ state, shards }) => state === "down" || shards.includes(shard)) ? "degraded" : "healthy";
}
