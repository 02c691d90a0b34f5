import { expect, test } from "vitest";
import { nodeHealth, shardState } from "./health";

const READS = { oldest: 1, newest: 2 };
const HEALTHY = { state: "healthy", shards: [] };
const SHARD = { shard: 1, leader: 1, voters: [1, 2] };

/** Returns a status in which node 2 has the given condition, and has answered the last poll of its versions. */
const statusWith = (state: string, shards: number[] = [], reason?: string) => ({
  versions: { 1: READS, 2: READS },
  health: { 1: HEALTHY, 2: { state, shards, reason } },
});

test.each(["down", "closed", "repairing", "behind", "no_leader", "low_disk", "healthy", "up"])(
  "a node that is reported as %s is shown so",
  (state) => expect(nodeHealth(statusWith(state), 2).state).toBe(state),
);

test("a closed node has its shards and the reason", () => {
  const closed = { state: "closed", shards: [0, 1], reason: "the disk is full" };
  expect(nodeHealth(statusWith(closed.state, closed.shards, closed.reason), 2)).toEqual(closed);
});

test("a node is not called healthy if an older or newer release responds", () => {
  expect([1, 2].map((node) => nodeHealth({ versions: { 1: READS } }, node).state)).toEqual(["up", "down"]);
  expect(nodeHealth(statusWith("overheated"), 2).state).toBe("up");
});

test("a shard is degraded only by a condition that affects one of its voters", () => {
  expect(shardState(statusWith("down"), SHARD)).toBe("degraded");
  expect(shardState(statusWith("repairing", [1]), SHARD)).toBe("degraded");
  expect(shardState(statusWith("repairing", [0]), SHARD)).toBe("healthy");
  expect(shardState(statusWith("up"), SHARD)).toBe("healthy");
  expect(shardState(statusWith("down"), { ...SHARD, voters: [1] })).toBe("healthy");
});

test("a repair explains why the local replica is closed", () => {
  const [status, closed] = [statusWith("healthy"), { ...SHARD, leader: null, closed: "the replica is damaged" }];
  expect(shardState({ ...status, repairing: [1] }, closed)).toBe("repairing");
  expect(shardState(status, closed)).toBe("closed");
  expect(shardState(status, { ...SHARD, leader: null })).toBe("no_leader");
});
