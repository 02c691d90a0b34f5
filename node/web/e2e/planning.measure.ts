// Measures how quickly the schedule page responds with 1,000 agents.

import { checkScreen, DESKTOP, expect, test } from "./support";
import { agentsToml, computePlan, planDay, staffNextWeek } from "./support/planning";

const AGENTS = 1000;

test.use({ tenantExtra: agentsToml(Array.from({ length: AGENTS }, (_, index) => `Agent ${index}`)) });

test("a schedule for 1,000 agents", async ({ sue, open }) => {
  test.setTimeout(900_000);
  await computePlan(sue, "schedules", { staffing_plan: await staffNextWeek(sue, 100) });
  const page = await open(sue, "/workforce/schedule");
  const session = await page.context().newCDPSession(page);
  await session.send("Performance.enable", { timeDomain: "threadTicks" });
  async function cpuMs() {
    const { metrics } = await session.send("Performance.getMetrics");
    return 1000 * (metrics.find(({ name }) => name === "TaskDuration")?.value ?? 0);
  }
  async function measure(name: string, action: () => Promise<unknown>, shows: string) {
    const before = await cpuMs();
    await action();
    await page.waitForSelector(shows, { timeout: 60_000 });
    console.log(`${name}: ${Math.round((await cpuMs()) - before)} ms of CPU on the page's main thread`);
  }

  // Selectors by role would add their own cost to the measurement.
  await expect(page.getByText("No schedule for this week")).toBeVisible();
  await measure("open the week", () => page.click("[aria-label='Next week']"), "tbody button");
  await measure("open a day", () => page.click("[role=radio]:nth-child(2)"), "[data-shift]");
  await expect(page).toHaveURL(new RegExp(`day=${planDay(7)}`));
  await measure("extend a shift and save it", () => page.press("[data-shift]", "Shift+ArrowRight"), "[data-invalid]");
  await checkScreen(page, "planning-1000", { sizes: [DESKTOP] });
  await measure("find an agent", () => page.fill("[aria-label='Find an agent']", "Agent 999"), "tbody tr:only-child");
});
