import { expect, type Locator } from "@playwright/test";
import type { Api, Schemas } from "./api";

const DAY_MS = 86_400_000;
const INTERVAL_MS = 1_800_000;
const MONDAY = new Date().setUTCHours(0, 0, 0, 0) - ((new Date().getUTCDay() + 6) % 7) * DAY_MS;
const WEEKDAY_FACTORS = [0.45, 1.2, 1.05, 1, 0.95, 0.9, 0.55];
const SERIES = [
  { queue: "Support", peak: 38, seconds: 480 },
  { queue: "Billing", peak: 12, seconds: 380 },
];

/** The longest wait for a planning job in a debug build. */
export const JOB = { timeout: 480_000 };

/** Returns the UTC date that is `offset` days after this week's Monday. */
export const planDay = (offset: number) => new Date(MONDAY + offset * DAY_MS).toISOString().slice(0, 10);

/** Returns tenant file TOML for agents. All serve Support, and two of three also Billing. */
export const agentsToml = (names: string[]) =>
  names
    .map((name, index) => `[[agent]]\nname = "${name}"\nqueues = ["Support"${index % 3 ? ', "Billing"' : ""}]`)
    .join("\n");

/** Returns the chats from 08:00 to 20:00 of the eight weeks before this one. Support had an outage on day -19. */
export function historyCsv(scale = 1): string {
  const lines = ["start,queue,channel,contacts,handle_seconds"];
  let seed = 1;
  function noise() {
    seed = (seed * 48_271) % 2_147_483_647;
    return seed / 2_147_483_647 - 0.5;
  }
  for (let day = -56; day < 0; day++) {
    const midnight = new Date(planDay(day));
    const level = scale * (WEEKDAY_FACTORS[midnight.getUTCDay()] ?? 1) * (1 + 0.15 * noise());
    for (let slot = 16; slot < 40; slot++) {
      const start = new Date(midnight.getTime() + slot * INTERVAL_MS).toISOString().slice(0, 16);
      const shape = 0.2 + 0.8 * Math.exp(-(((slot - 22) / 4) ** 2)) + 0.65 * Math.exp(-(((slot - 31) / 5) ** 2));
      for (const { queue, peak, seconds } of SERIES) {
        const mean = peak * level * shape * (day === -19 && queue === "Support" ? 3 : 1);
        const contacts = Math.max(0, Math.round(mean + Math.sqrt(12 * mean) * noise()));
        lines.push([start, queue, "web_chat", contacts, Math.round(seconds * (1 + 0.2 * noise()))].join());
      }
    }
  }
  return lines.join("\n");
}

export async function changeSettings(planner: Api, change: (settings: Schemas["PlanningSettings"]) => void) {
  const saved = await planner.get<Schemas["VersionedPlanningSettings"]>("/v1/workforce/settings");
  change(saved.settings);
  await planner.put("/v1/workforce/settings", saved);
}

/** Runs a planning job, and returns the ID of its result. */
export async function computePlan(planner: Api, collection: string, body: object): Promise<string> {
  const { id } = await planner.post<Schemas["PlanningJob"]>(`/v1/workforce/${collection}`, body);
  const job = () => planner.get<Schemas["PlanningJob"]>(`/v1/workforce/jobs/${id}`);
  await expect.poll(async () => (await job()).finished_at_ms, JOB).toBeTruthy();
  expect(await job()).toMatchObject({ status: "succeeded", error: null });
  return id;
}

/** Imports history, and computes a forecast from last week on and a staffing plan for next week. */
export async function staffNextWeek(planner: Api, scale = 1): Promise<string> {
  await changeSettings(planner, ({ staffing }) => Object.assign(staffing, { sample_size: 2000 }));
  await planner.post("/v1/workforce/history/import", { csv: historyCsv(scale) });
  const forecast = await computePlan(planner, "forecasts", { start: planDay(-7), days: 21 });
  return computePlan(planner, "staffing-plans", { forecast, start: planDay(7) });
}

/** Drags an element sideways from a point near its top, which no break covers. */
export async function dragBy(target: Locator, pixels: number) {
  await target.scrollIntoViewIfNeeded();
  const box = await target.boundingBox();
  if (!box) throw new Error("the element is not visible");
  const { mouse } = target.page();
  await mouse.move(box.x + box.width / 2, box.y + 3);
  await mouse.down();
  await mouse.move(box.x + box.width / 2 + pixels, box.y + 3, { steps: 3 });
  await mouse.up();
}
