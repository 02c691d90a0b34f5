import type { Schemas } from "@kaiwa/sdk";
import { expect, test } from "vitest";
import { defaultName } from "@/data/defaultName";
import { loadCatalog } from "@/i18n";
import { explain } from "./explanation";

await loadCatalog("explanation");

const names = { agentName: String, queueName: String, displayName: defaultName };
const decided: Schemas["Decision"] = {
  batch: 0,
  batch_gain: 0,
  policy_version: 1,
  considered: 4,
  best: [
    { agent: "Ken", score: 2 },
    { agent: "Mia", score: 1 },
  ],
  removed: [{ predicate: "skill:german", agents: 2 }],
  tie_break: "",
  factors: [{ code: "least_loaded" }, { code: "first_to_accept", value: "2" }, { code: "other", value: "moon phase" }],
};

test("names the agent who accepted, and keeps a reason that it does not know", () => {
  expect(explain({ phase: "assigned", agent: "Mia" }, { decided, removed: [] }, names)).toEqual([
    { text: "4 agents were considered.", details: ["2 agents lack the skill “German”."] },
    {
      text: "It was assigned to Mia.",
      details: ["They had the lightest workload.", "They were the first of 2 agents to accept.", "Reason: moon phase"],
    },
  ]);
});

test("ignores an earlier decision while the conversation is waiting again", () => {
  const why = { decided, position: 2, removed: [{ predicate: "capacity", agents: 1 }] };
  expect(explain({ phase: "waiting" }, why, names)).toEqual([
    { text: "It is 2nd in line.", details: ["1 agent is at capacity."] },
  ]);
});
