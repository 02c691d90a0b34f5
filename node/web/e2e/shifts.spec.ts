import { readFileSync } from "node:fs";
import type { Page } from "@playwright/test";
import { checkScreen, expect, type Staff, test } from "./support";
import type { Schemas } from "./support/api";
import { NOON_ZONE, yesterday } from "./support/time";

const API = "/v1/workforce";
const TODAY = new Date();
/** Days are counted from today. */
const MONDAY = 7 - ((TODAY.getUTCDay() + 6) % 7);
const date = (day: number) => new Date(TODAY.getTime() + day * 86_400_000).toISOString().slice(0, 10);
const at = (day: number, hour: number, minute = 0) => yesterday(24 * (day + 1) + hour, minute);
const NEXT_WEEK = `/workforce/my-schedule?week=${date(MONDAY)}`;

test.use({ timezoneId: NOON_ZONE });

/** Publishes the week from `first` with exactly these shifts of the default contract. */
async function publish(planner: Staff, first: number, shifts: [agent: Staff, day: number, hour: number][]) {
  const { version, settings } = await planner.get<Schemas["VersionedPlanningSettings"]>(`${API}/settings`);
  const staffing = { ...settings.staffing, sample_size: 1000 };
  await planner.put(`${API}/settings`, { version, settings: { ...settings, staffing, time_zone: NOON_ZONE } });
  const rows = Array.from({ length: 28 }, (_, day) =>
    ["10:00", "10:30"].map((time) => `${date(first - 35 + day)} ${time},2,300`),
  );
  const csv = ["start,contacts,handle_seconds", ...rows.flat()].join("\n");
  await planner.post(`${API}/history/import`, { csv, queue: "Support", channel: "web_chat" });
  async function compute(path: string, body: object) {
    const { id } = await planner.post<{ id: string }>(`${API}/${path}`, { start: date(first), ...body });
    await expect
      .poll(() => planner.get(`${API}/jobs/${id}`), { timeout: 120_000 })
      .toMatchObject({ status: "succeeded" });
    return id;
  }
  const plan = await compute("staffing-plans", { forecast: await compute("forecasts", { days: 7 }) });
  const path = `${API}/schedules/${await compute("schedules", { staffing_plan: plan })}`;
  const draft = await planner.get<Schemas["ScheduleView"]>(path);
  const add = shifts.map(async ([agent, day, hour]) => {
    const minutes = (from: number, to: number) => ({
      start_ms: at(first + day, hour, from),
      end_ms: at(first + day, hour, to),
    });
    const breaks = [minutes(120, 135), minutes(240, 270), minutes(390, 405)].map((pause, index) => ({
      ...pause,
      paid: index !== 1,
    }));
    return { agent: await agent.id(), group: draft.coverage[0]?.group, ...minutes(0, 510), breaks };
  });
  const remove = draft.shifts.map(({ agent, start_ms }) => ({ agent, start_ms }));
  const edited = await planner.patch<{ version: number }>(path, {
    version: draft.version,
    remove,
    add: await Promise.all(add),
  });
  await planner.post(`${path}/publish`, { version: edited.version });
}

const press = (page: Page, name: string) => page.getByRole("button", { name, exact: true }).click();
const region = (page: Page, name: string) => page.getByRole("region", { name, exact: true }).first();
const weekday = (page: Page, day: number) => region(page, "Shifts").getByRole("listitem").nth(day);

async function choose(page: Page, label: string, option: string) {
  await page.getByRole("button", { name: label }).click();
  await page.getByRole("option", { name: option }).click();
}

test("an agent reads their week, sets preferences and subscribes", async ({ mia, sue, open }) => {
  await publish(sue, MONDAY, [
    [mia, 0, 9],
    [mia, 1, 9],
    [mia, 2, 13],
    [mia, 4, 22],
  ]);
  const page = await open(mia, NEXT_WEEK, { timezoneId: "Asia/Kathmandu" });
  await expect(region(page, "Shifts")).toContainText("4 shifts · 32 paid hours");
  await expect(weekday(page, 0)).toContainText("9:00 AM – 5:30 PM");
  await expect(weekday(page, 4)).toContainText("Ends next day");
  await checkScreen(page, "my-schedule");
  await choose(page, "Time zone", "Asia/Kat");
  await expect(region(page, "Shifts")).toContainText(/:45\s[AP]M – \d+:15/);

  await press(page, "Preferences");
  await page.getByRole("dialog").getByText("Sun", { exact: true }).click();
  await page.getByLabel("Preferred start time").fill("08:30");
  await checkScreen(page, "shift-preferences");
  await press(page, "Save");
  await expect
    .poll(() => mia.get(`${API}/me/preferences`))
    .toMatchObject({ preferences: { days_off: [7], start_minute: 510 } });

  await press(page, "Add to calendar");
  await press(page, "Create link");
  const url = await page.getByRole("textbox", { name: "Calendar link" }).inputValue();
  const calendar = await (await fetch(url)).text();
  expect(calendar.match(/SUMMARY:Shift/g)).toHaveLength(4);
  await checkScreen(page, "shift-calendar");
  await press(page, "Revoke link");
  await expect.poll(async () => (await fetch(url)).status).toBe(404);
});

test("a planner approves and records time off", async ({ mia, sue, open }) => {
  await publish(sue, MONDAY, [
    [mia, 0, 9],
    [mia, 1, 9],
  ]);
  const page = await open(mia, NEXT_WEEK);
  await press(page, "Request time off");
  await page.getByLabel("First day").fill(date(MONDAY + 1));
  await page.getByLabel("Note").fill("My sister's wedding");
  await checkScreen(page, "time-off-request");
  await press(page, "Send request");
  await expect(region(page, "My requests")).toContainText("Awaiting approval");

  const planner = await open(sue, "/workforce/requests");
  await press(planner, "Add time off");
  await choose(planner, "Agent", "Ken Sato");
  await planner.getByLabel("First day").fill(date(MONDAY + 1));
  await planner.getByRole("dialog").getByRole("button", { name: "Review" }).click();
  await press(planner, "Approve");
  await expect(planner.getByRole("dialog")).toBeHidden();
  await checkScreen(planner, "requests");
  await press(planner, "Review");
  await expect(planner.getByRole("dialog")).toContainText("Approving removes this published shift");
  await expect(planner.getByRole("dialog")).toContainText("Also off in this period: Ken Sato");
  await planner.getByLabel("Reply").fill("Enjoy!");
  await checkScreen(planner, "request-review");
  await press(planner, "Approve");
  await expect(planner.getByText("No requests to review")).toBeVisible();

  await page.reload();
  await expect(weekday(page, 1)).toContainText("Time off All day");
  await expect(region(page, "Shifts")).toContainText("1 shift ·");
  await expect(region(page, "My requests")).toContainText("Enjoy!");
});

test.describe("on three nodes", () => {
  test.use({ nodes: 3 });

  test("a swap survives a failover between its acceptance and approval", async ({ workspace, mia, ken, sue, open }) => {
    test.slow();
    await publish(sue, MONDAY, [
      [mia, 0, 9],
      [ken, 3, 13],
    ]);
    const page = await open(mia, NEXT_WEEK);
    await press(page, "Swap shift");
    await choose(page, "Colleague", "Ken Sato");
    await expect(page.getByRole("radio", { name: "Thu" })).toBeChecked();
    await checkScreen(page, "swap-request");
    await press(page, "Send request");
    await expect(region(page, "My requests")).toContainText("Awaiting colleague");

    const colleague = await open(ken, NEXT_WEEK);
    await expect(region(colleague, "Waiting for your answer")).toContainText("Ken Sato takes Mon");
    await checkScreen(colleague, "swap-incoming");
    await press(colleague, "Accept");
    await expect(region(colleague, "My requests")).toContainText("Awaiting approval");

    await (await workspace.leader()).kill();
    const planner = await open(sue, "/workforce/requests");
    await press(planner, "Review");
    await press(planner, "Approve");
    await expect(region(planner, "Closed")).toContainText("Approved");
    const after = await open(mia, NEXT_WEEK);
    await expect(weekday(after, 0)).toContainText("No shift");
    await expect(weekday(after, 3)).toContainText("1:00 PM – 9:30 PM");
  });
});

test("the wallboard and the report show who is out of adherence", async ({ mia, ken, sue, open }) => {
  await publish(sue, -1, [
    [ken, 0, 9],
    [mia, 1, 12],
    [ken, 1, 12],
  ]);
  const page = await open(sue, "/live");
  await expect(region(page, "Adherence")).toContainText("0 of 2");
  await open(mia);
  await mia.goOnline();
  await expect(region(page, "Adherence")).toContainText("1 of 2");
  await expect(region(page, "Adherence").getByRole("listitem")).toHaveText([/Ken SatoOffline during shift/]);
  await checkScreen(page, "live-adherence");

  const report = await open(sue, "/reports/adherence");
  await expect(report.getByRole("rowheader", { name: "Mia Berg" })).toBeVisible();
  await checkScreen(report, "adherence-report");
  const [download] = await Promise.all([report.waitForEvent("download"), press(report, "Export CSV")]);
  // An absent agent is in adherence only during the hour of breaks.
  expect(readFileSync(await download.path(), "utf8")).toContain("Ken Sato,30600,3600,27000,0,0.1176,0.0000");
  await report.getByRole("row", { name: "Ken Sato" }).getByRole("link").first().click();
  await expect(report.getByRole("dialog").getByRole("row", { name: /^9:00/ })).toContainText("Out of adherence");
  await checkScreen(report, "adherence-intervals");
});
