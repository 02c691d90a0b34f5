import { readFileSync } from "node:fs";
import { expect, test, vi } from "vitest";
import { kindName } from "@/forms/kinds";
import { loadCatalog } from "@/i18n";
import audit from "../../i18n/en/audit.json";

// Removes the fallback to a name that is derived from the English key.
vi.mock("@/ui", () => ({ humanize: () => "" }));

const description = readFileSync(new URL("../../../../../docs/reference/api/openapi.json", import.meta.url), "utf8");
const namesIn = (pattern: RegExp) => [...new Set([...description.matchAll(pattern)].map(([, name = ""]) => name))];

test("the catalog words every audit action of the API", () => {
  const actions = namesIn(/"x-audit":"\w+: (\w+)/g);
  const worded = Object.keys(audit).map((key) => key.split(".")[1]);
  expect(actions.length).toBeGreaterThan(50);
  expect(actions.filter((action) => !worded.includes(action))).toEqual([]);
});

test("the catalog names every kind of resource", async () => {
  await loadCatalog("settings");
  const kinds = namesIn(/\{tenant\}\/resources\/(\w+)"/g);
  expect(kinds.length).toBeGreaterThan(40);
  expect(kinds.filter((kind) => !kindName(kind))).toEqual([]);
});
