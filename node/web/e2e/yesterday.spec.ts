import { checkScreen, expect, test, waitFor } from "./support";
import { agentControls } from "./support/agent";
import { press } from "./support/auth";
import { checkPage } from "./support/chat";
import { dashboard } from "./support/live";
import { reportsPage } from "./support/reports";
import { NOON_ZONE, yesterday } from "./support/time";
import { answer, arrive, clockAt, playYesterday, restart, TENANT } from "./support/yesterday";

type Metrics = Record<string, number>;

test.use({
  timezoneId: NOON_ZONE,
  tenantFile: TENANT,
  // biome-ignore lint/correctness/noEmptyPattern: Playwright reads a fixture's dependencies from this pattern.
  nodeEnv: ({}, use) => use(clockAt(yesterday(8, 55))),
});

/** Compares the CLI's metrics with a hand calculation, in which durations are in minutes. */
function expectMetrics(printed: Metrics | undefined, calculated: Metrics) {
  for (const [name, expected] of Object.entries(calculated)) {
    const value = printed?.[name] ?? Number.NaN;
    expect(name.endsWith("_ms") ? Math.round(value / 60_000) : value, name).toBeCloseTo(expected, 3);
  }
}

test("the pages and the CLI agree with a hand calculation", async ({ cluster, workspace, page, open }) => {
  test.slow();
  const [mia, ken, sue] = [workspace.staff("mia"), workspace.staff("ken"), workspace.staff("sue", "supervisor")];
  await playYesterday(workspace);
  expect(workspace.sentMessages).toEqual([]);

  await test.step("a customer answers yesterday's survey", async () => {
    await restart(workspace);
    // Without a connection, the agents would be marked as disconnected.
    for (const agent of [mia, ken]) await agentControls(await open(agent)).connected();
    const { text } = await waitFor("the survey invitation", () => workspace.sentMessages[0]);
    await restart(workspace);
    await page.goto(text.slice(text.indexOf("http")));
    await page.locator("[value='9']").click();
    await page.getByRole("textbox").fill("A fair price.");
    await checkPage(page, "survey");
    await page.getByRole("button").click();
    await expect(page.getByText("Thank you")).toBeVisible();
  });

  await answer(mia, await arrive(workspace, "finn", "delivery"));
  for (const name of ["gus", "hal"]) await arrive(workspace, name, "refund");
  const report = async (...args: string[]) =>
    JSON.parse(await cluster.cli("report", "--tenant", workspace.id, ...args, "--format", "json"));
  const { stat, row, panel, waits } = dashboard(await open(sue, "/live", { page }));

  await test.step("who is waiting, and which agents are available?", async () => {
    const { queues } = await report("--live");
    expectMetrics(queues.find(({ row }: { row: { name: string } }) => row.name === "support").waiting[0], {
      waiting: 2,
    });
    await expect(row("Queues", "support").getByRole("cell").first()).toHaveText("2");
    await press(page, "Idle 1");
    await expect(panel("Agents").getByRole("rowheader")).toHaveText(["ken"]);
    await press(page, "Active 1");
    await expect(panel("Agents").getByRole("rowheader")).toHaveText(["mia"]);
  });

  await test.step("when were the most customers waiting, and what caused the longest wait?", async () => {
    await page.getByRole("tab", { name: "Intraday" }).click();
    await press(page, "Previous day");
    const time = page.getByRole("slider", { name: "Time", exact: true });
    await expect(time).toHaveAttribute("aria-valuetext", /^0?9:00/);
    await expect(row("Queues", "support").getByRole("cell")).toHaveText(["2", "1"]);
    const chart = page.getByRole("figure");
    await chart.getByRole("slider").press("ArrowRight");
    await expect(chart.getByRole("slider")).toHaveAttribute(
      "aria-valuetext",
      /9:01.*In progress 2, Waiting 2, Available agents 2/,
    );
    await checkScreen(page, "live-intraday");
    await press(page, "Play");
    await expect(stat("Waiting")).toHaveText("0");
    await press(page, "Pause");
    await chart.click();
    await expect(time).toHaveAttribute("aria-valuetext", /^11:/);
    await press(chart, "Show as table");
    await expect(chart.getByRole("row", { name: "9:07" }).getByRole("cell")).toHaveText(["1", "1", "2"]);

    await waits.first().click();
    const sheet = page.getByRole("dialog", { name: "bob" });
    await expect(sheet).toContainText(/up to 2 waiting and 1 in progress.*1 agent was considered.*assigned to mia/);
    await press(sheet, "Choose an agent");
    await page.getByRole("option", { name: "ken" }).click();
    await expect(sheet).toContainText("ken is not a member of this queue.");
  });

  await test.step("what does the CLI report for each queue, channel and agent?", async () => {
    const period = ["--from", new Date(yesterday(0)).toISOString(), "--to", new Date(yesterday(24)).toISOString()];
    const printed: Record<string, Metrics> = {};
    for (const by of ["tenant", "queue", "agent", "channel"]) {
      for (const row of (await report(...period, "--by", by)).rows) printed[row.name ?? row.channel ?? "all"] = row;
    }
    expectMetrics(printed.all, { offered: 5, answered: 4, abandoned: 1 });
    expectMetrics(printed.all, { service_level: 0.6, wait_max_ms: 10, satisfaction: 2 / 3 });
    expectMetrics(printed.support, { offered: 3, abandoned: 1, service_level: 1 / 3 });
    expectMetrics(printed.support, { average_speed_of_answer_ms: 5, first_reply_ms: 5, full_resolution_ms: 13 });
    expectMetrics(printed.sales, { offered: 2, abandoned: 0, service_level: 1 });
    expectMetrics(printed.sms, { offered: 1 });
    expectMetrics(printed.web_chat, { offered: 4 });
    expectMetrics(printed.mia, { handled: 2, average_handling_time_ms: 8, handling_ms: 16, satisfaction: 0.5 });
    expectMetrics(printed.ken, { handled: 2, average_handling_time_ms: 3, satisfaction: 1 });
  });

  await test.step("the reports agree with the hand calculation", async () => {
    const reports = reportsPage(await open(sue, "/reports/queues?period=yesterday&columns=all", { page }));
    const expectRow = (name: string, values: Record<string, unknown>) =>
      expect.poll(() => reports.values(name)).toMatchObject(values);
    // The node's clock keeps running while the day is played.
    const minutes = (count: number) => expect.stringMatching(`^(${count}m( [12]?\\ds)?|${count - 1}m [345]\\ds)$`);
    const created = "New conversations";
    await expectRow("Total", { [created]: "5", Answered: "4", "Service level": "60%", "Longest wait": minutes(10) });
    await expectRow("support", {
      [created]: "3",
      Abandoned: "1",
      "Service level": "33.3%",
      "Average wait": minutes(5),
    });
    await expectRow("support", { "First response time": minutes(5), "Resolution time": minutes(13) });
    await expectRow("sales", { [created]: "2", Abandoned: "0", "Service level": "100%" });
    await checkScreen(page, "reports-queues");
    await reports.goTo("Channels");
    await expectRow("SMS", { [created]: "1" });
    await expectRow("Live chat", { [created]: "4" });
    await reports.goTo("Agent time");
    await expectRow("mia", { "Busy time": minutes(16) });
    await reports.goTo("Agents");
    await expectRow("mia", { Resolved: "2", "Handle time": minutes(8) });
    await expectRow("ken", { Resolved: "2", "Handle time": minutes(3) });
    await reports.goTo("Business results");
    await expectRow("Total", { "Conversion rate": "25%", Orders: "1", "Revenue (EUR)": "€40.00" });

    await reports.goTo("CSAT and NPS");
    const comments = page.getByRole("region", { name: "Comments" });
    await expectRow("Total", { CSAT: "66.7%", Ratings: "3", NPS: "33", "NPS responses": "3" });
    await expectRow("mia", { CSAT: "50%" });
    await expect(comments).toContainText("A fair price.");
    await reports.choose("Group by", "Topic");
    await expectRow("refund", { NPS: "-100" });
    await expectRow("price", { NPS: "100" });
    await reports.row("refund").getByRole("link", { name: "refund" }).click();
    await expect(comments.getByRole("listitem")).toHaveText([/^Ten minutes for a refund!.*support · mia.*2\/5/]);
  });

  expect(workspace.sentMessages, "Dora receives one survey despite the restart").toMatchObject([{ to: "+81900000" }]);
});
