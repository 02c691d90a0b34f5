import type { Page } from "@playwright/test";
import { checkScreen, DESKTOP, expect, test } from "./support";
import type { Schemas } from "./support/api";
import {
  agentsToml,
  changeSettings,
  computePlan,
  dragBy,
  historyCsv,
  JOB,
  planDay,
  staffNextWeek,
} from "./support/planning";

const TEAM =
  "Aiko Mori,Ben Carter,Chloe Dubois,Diego Ruiz,Elif Kaya,Farah Aziz,Gus Lindqvist,Hana Kim,Ivan Petrov,Jo Adeyemi,Lena Vogel,Noah Levi";
const NEXT_WEEK = `week=${planDay(7)}`;

test.use({ tenantExtra: agentsToml(TEAM.split(",")) });
test.setTimeout(1_200_000);

function controls(page: Page) {
  const dialog = page.getByRole("dialog");
  const button = (name: string) => page.getByRole("button", { name, exact: true });
  return {
    dialog,
    button,
    row: (text: string) => page.getByRole("row").filter({ hasText: text }),
    stat: (name: string) => page.getByRole("group", { name, exact: true }),
    tab: (name: string) => page.getByRole("tab", { name }).click(),
    go: (name: string) =>
      page
        .getByRole("navigation", { name: /Workforce|要員管理/ })
        .getByRole("link", { name, exact: true })
        .click(),
    async submit(name: string) {
      await dialog.getByRole("button", { name, exact: true }).click();
      await expect(dialog).toBeHidden();
    },
    async save() {
      await button("Save changes").click();
      await expect(button("Save changes")).toBeHidden();
    },
  };
}

test("a planner's week", async ({ sue, mia, open }) => {
  await changeSettings(sue, ({ staffing }) => Object.assign(staffing, { sample_size: 2000 }));
  const page = await open(sue, "/workforce/schedule");
  const { dialog, button, row, stat, tab, go, submit, save } = controls(page);

  await test.step("the empty pages lead to the first step", async () => {
    await button("Next week").click();
    await page.getByRole("link", { name: "Go to Staffing" }).click();
    await page.getByRole("link", { name: "Go to Forecast" }).click();
    await button("New forecast").click();
    await submit("Create");
    await expect(page.getByText("too little history")).toBeVisible(JOB);
    await checkScreen(page, "planning-empty");
  });

  await test.step("import history", async () => {
    const choose = (name: string, csv: string) =>
      dialog.locator("input[type=file]").setInputFiles({ name, mimeType: "text/csv", buffer: Buffer.from(csv) });
    await button("Import history").click();
    await choose("typo.csv", historyCsv().replace(/(Billing,web_chat),\d+/, "$1,many"));
    await button("Import").click();
    await expect(dialog.getByRole("alert")).toContainText("line 3");
    await checkScreen(page, "planning-import", { sizes: [DESKTOP] });
    await choose("history.csv", historyCsv());
    await expect(dialog).toContainText("history.csv");
    await submit("Import");
  });

  await test.step("forecast with an exclusion, an override and a campaign", async () => {
    await button("New forecast").click();
    await submit("Create");
    await row("Support").getByRole("button").nth(4).click(JOB);
    await dialog.getByLabel("Conversations per day").fill("640");
    await submit("Save");
    await tab("Outliers");
    await row("Support").getByRole("button", { name: "Exclude" }).click();
    await expect(row("Support")).toContainText("Excluded");
    await go("Adjustments");
    await button("New adjustment").click();
    await dialog.getByLabel("Name").fill("Newsletter");
    await dialog.getByLabel("First day").fill(planDay(9));
    await dialog.getByLabel("Volume change").fill("15");
    await submit("Save");
    await expect(row("Newsletter")).toContainText("Volume +15%");
    await checkScreen(page, "planning-adjustments");
    await go("Forecast");
    await button("Update forecast").click();
    await submit("Create");
    await expect(row("Support").getByRole("cell").nth(4)).toHaveText("640Override", JOB);
    await expect(row("Billing").getByRole("cell").nth(2)).toContainText("Newsletter");
    await expect(page.getByRole("figure")).toContainText("95% prediction interval");
    await checkScreen(page, "planning-forecast");
  });

  await test.step("staff for the goals, and compare a scenario", async () => {
    await go("Goals");
    await page.getByLabel("Shrinkage").fill("15");
    await save();
    await checkScreen(page, "planning-goals");
    await go("Staffing");
    await button("Calculate staffing").click();
    await expect(stat("Agent hours")).toContainText("With 15% shrinkage", JOB);
    await expect(stat("Service level")).toContainText(/95% confidence: [\d.]+%\D+[\d.]+%/);
    await page.getByRole("radio", { name: "Mon" }).click();
    await expect(page.getByRole("slider", { name: "Required agents" })).toHaveAttribute(
      "aria-valuetext",
      /^12:00.AM: Simulation 0, Erlang C 0, Erlang A 0/,
    );
    await checkScreen(page, "planning-staffing");
    await tab("What if");
    await button("Add scenario").click();
    await dialog.getByLabel("Volume change").fill("20");
    await submit("Simulate");
    await expect(row("Volume +20%").getByRole("cell").nth(1)).toContainText(/h\+\d/, JOB);
    await checkScreen(page, "planning-what-if");
  });

  await test.step("resolve a conflict between rules", async () => {
    await go("Contracts");
    await page.getByLabel("Minimum paid hours").fill("32");
    await page.getByLabel("Maximum working days").fill("3");
    await page.getByLabel("Earliest start").fill("08:00");
    await page.getByLabel("Latest start").fill("12:00");
    await save();
    await go("Schedule");
    await button("Generate schedule").click();
    await expect(page.getByText(/Mia Berg.*these rules conflict/)).toContainText(
      /minimum paid hours.*maximum working days/,
      JOB,
    );
    await checkScreen(page, "planning-conflict");
    await go("Contracts");
    await page.getByLabel("Maximum working days").fill("5");
    await save();
    await checkScreen(page, "planning-contracts");
  });

  await test.step("give an agent fixed hours", async () => {
    await go("Shift templates");
    await button("Add template").click();
    await page.getByLabel("Name").last().fill("Late");
    await page.getByLabel("Start", { exact: true }).last().fill("11:30");
    await save();
    await go("People");
    await button("Edit Mia Berg").click();
    await button("Shift template").click();
    await page.getByRole("option", { name: "Late" }).click();
    await submit("Save");
    await expect(row("Mia Berg")).toContainText("Late");
    await checkScreen(page, "planning-people");
  });

  await test.step("generate, simulate and publish the schedule", async () => {
    await go("Schedule");
    await button("Generate schedule").click();
    await expect(row("Mia Berg")).toContainText(/(11:30.AM – 8:00.PM.*){4}/, JOB);
    await checkScreen(page, "planning-week");
    await page.getByRole("radio", { name: "Mon" }).click();
    await expect(page.getByRole("table", { name: "Timeline" })).toBeVisible();
    await checkScreen(page, "planning-timeline");
    await tab("Predicted service");
    await button("Simulate schedule").click();
    await expect(row("As planned")).toContainText(/\d%/, JOB);
    await checkScreen(page, "planning-prediction");
    await button("Publish").click();
    await submit("Publish");
    await expect(page.getByText("Published", { exact: true })).toBeVisible();
  });

  const own = await open(mia, `/workforce/my-schedule?${NEXT_WEEK}`);
  await expect(own.getByRole("main")).toContainText(/11:30.AM – 8:00.PM/);
  await expect(own.getByRole("link", { name: "Forecast" })).toBeHidden();
});

test("shifts are edited by mouse, keyboard and dialog, and checked against the rules", async ({ sue, mia, open }) => {
  const path = `/v1/workforce/schedules/${await computePlan(sue, "schedules", { staffing_plan: await staffNextWeek(sue) })}`;
  const id = await mia.id();
  async function stored() {
    const { version, shifts } = await sue.get<Schemas["ScheduleView"]>(path);
    return { version, shifts: shifts.filter(({ agent }) => agent === id) };
  }
  async function clearShifts() {
    const { version, shifts } = await stored();
    await sue.patch(path, { version, remove: shifts.map(({ agent, start_ms }) => ({ agent, start_ms })) });
  }
  const clock = (at = 0) => new Date(at).toISOString().slice(11, 16);
  const summary = ({ start_ms, end_ms, breaks }: Schemas["Shift"]) =>
    `${clock(start_ms)}-${clock(end_ms)}, lunch ${clock(breaks[1]?.start_ms)}`;
  const expectSaved = (...shifts: string[]) =>
    expect.poll(async () => (await stored()).shifts.map(summary)).toEqual(shifts);

  await clearShifts();
  const page = await open(sue, `/workforce/schedule?${NEXT_WEEK}&day=${planDay(8)}`);
  const { dialog, button, row, tab, submit } = controls(page);
  const shift = row("Mia Berg").getByRole("button", { name: /^Shift/ });
  const hourWidth = async () => ((await shift.boundingBox())?.width ?? 0) / 8.5;
  await page.getByRole("button", { name: "Add a shift for Mia Berg" }).click();
  await dialog.getByLabel("Start").fill("08:00");
  await checkScreen(page, "planning-shift");
  await submit("Save");
  await expectSaved("08:00-16:30, lunch 11:30");

  await dragBy(shift, await hourWidth());
  await expectSaved("09:00-17:30, lunch 12:30");
  await dragBy(row("Mia Berg").getByRole("button", { name: "Unpaid break" }), await hourWidth());
  await page.keyboard.press("ArrowLeft");
  await expectSaved("09:00-17:30, lunch 13:15");
  await dragBy(shift.locator("[data-edge=end]"), await hourWidth());
  for (const key of ["ArrowRight", "ArrowRight", "ArrowRight", "Shift+ArrowLeft"]) await page.keyboard.press(key);
  await expectSaved("09:45-19:00, lunch 14:00");
  await page.keyboard.press("Delete");
  await expectSaved();
  await page.keyboard.press("Control+z");
  await expectSaved("09:45-19:00, lunch 14:00");

  await tab("Rule violations");
  await expect(row("Mia Berg")).toContainText("The shift lasts 9.25 h. The limit is 8.5 h.");
  await button("Show").click();
  await expect(row("Ken Sato")).toBeHidden();
  await expect(shift).toHaveAttribute("data-invalid");
  await button("Publish").click();
  await expect(dialog.getByRole("button", { name: "Publish" })).toBeDisabled();
  await dialog.getByText("Publish despite 1 rule violation").click();
  await submit("Publish");
  await shift.press("ArrowLeft");
  await expect(page.getByText("Unpublished edits")).toBeVisible();
  await checkScreen(page, "planning-violation");

  // An edit must not overwrite a colleague's.
  await clearShifts();
  await shift.press("ArrowLeft");
  await expect(page.getByText("Someone else has changed this schedule")).toBeVisible();
  await expect(shift).toBeHidden();
  await expectSaved();
});

test("a job shows its progress after a reload, and can be canceled", async ({ sue, open }) => {
  await staffNextWeek(sue);
  await changeSettings(sue, ({ staffing }) => Object.assign(staffing, { sample_size: 5_000_000 }));
  const page = await open(sue, `/workforce/staffing?${NEXT_WEEK}&tab=groups`);
  const { button } = controls(page);
  const progress = page.getByRole("progressbar", { name: "Simulating the week" });
  await expect(page.getByText("The forecast or the goals have changed")).toBeVisible();
  await button("Recalculate").click();
  await expect(progress).toBeVisible();
  await page.reload();
  await expect(progress).toBeVisible();
  await checkScreen(page, "planning-job");
  await button("Cancel").click();
  await expect(progress).toBeHidden();
  expect((await sue.get<Schemas["PlanningJobList"]>("/v1/workforce/jobs")).items[0]?.status).toBe("canceled");
});

test("a busy morning raises the forecast for the rest of today", async ({ sue, open }) => {
  // In this zone, it is now between 12:00 and 13:00.
  const hoursWest = new Date().getUTCHours() - 12;
  const time_zone = `Etc/GMT${hoursWest < 0 ? "" : "+"}${hoursWest}`;
  await changeSettings(sue, (settings) => Object.assign(settings, { time_zone }));
  const today = new Date().toLocaleDateString("sv", { timeZone: time_zone });
  const morning = ["08", "09", "10", "11"].flatMap((hour) =>
    ["00", "30"].map((minute) => `${today} ${hour}:${minute},Support,web_chat,60,480`),
  );
  await sue.post("/v1/workforce/history/import", { csv: [historyCsv(), ...morning].join("\n") });
  await computePlan(sue, "forecasts", { start: planDay(0), days: 14 });
  const page = await open(sue, `/workforce/forecast?day=${today}`);
  await expect(page.getByText("Conversations so far today: 480")).toContainText(/adjusted by \+\d/);
  await expect(page.getByRole("figure")).toContainText("Today’s reforecast");
  await checkScreen(page, "planning-reforecast", { sizes: [DESKTOP] });
  await controls(page).button("Average handle time").click();
  await expect(page.getByRole("figure", { name: "Average handle time" })).toBeVisible();
});

test.describe("in Japanese and another time zone", () => {
  test.use({ locale: "ja", timezoneId: "Asia/Tokyo" });

  test("a past forecast shows its accuracy, and times stay in the planning zone", async ({ sue, open }) => {
    await computePlan(sue, "schedules", { staffing_plan: await staffNextWeek(sue) });
    const page = await open(sue, `/workforce/forecast?week=${planDay(-7)}&day=${planDay(-7)}`);
    const { stat, tab, go, row, button } = controls(page);
    await expect(stat("ピークの時間帯")).toContainText(/月 1[01]:/);
    await expect(page.getByRole("figure")).toContainText("実績");
    await checkScreen(page, "planning-ja-forecast");
    await tab("長期の見通し");
    await expect(page.getByRole("figure", { name: "長期の見通し" })).toBeVisible();
    await checkScreen(page, "planning-ja-outlook");
    await tab("精度");
    await expect(stat("日別の誤差")).toContainText(/\d%/);
    await expect(row("使用中")).toHaveCount(1);
    await checkScreen(page, "planning-ja-accuracy");
    await go("実績データ");
    await expect(row("Billing")).toBeVisible();
    await checkScreen(page, "planning-ja-history");
    await go("スケジュール");
    await button("今週").click();
    await button("次の週").click();
    await expect(row("Mia Berg")).toBeVisible();
    await checkScreen(page, "planning-ja-week");
  });
});
