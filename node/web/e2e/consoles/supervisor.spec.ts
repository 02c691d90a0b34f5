import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test, waitFor } from "../support";
import { agentControls } from "../support/agent";
import { checkPage } from "../support/chat";
import { ConsolePage } from "../support/console";
import { agentInbox } from "../support/inbox";
import { NOON_ZONE, yesterday } from "../support/time";
import { answer, arrive, clockAt, playYesterday, restart, TENANT } from "./yesterday";

type Metrics<T> = Record<string, T | undefined>;

test.use({
  timezoneId: NOON_ZONE,
  tenantFile: TENANT,
  // biome-ignore lint/correctness/noEmptyPattern: Playwright reads a fixture's dependencies from this pattern.
  nodeEnv: ({}, use) => use(clockAt(yesterday(8, 55))),
});

/**
 * Asserts that each metric on the page matches the CLI's to the displayed precision, and the hand calculation.
 * In `calculated`, durations are in minutes and ratios in percent.
 */
function expectMetrics(shown: Metrics<string>, printed: Metrics<number> | undefined, calculated: Metrics<number>) {
  for (const [name, expected] of Object.entries(calculated)) {
    const [text, value] = [shown[name] ?? "missing", printed?.[name] ?? Number.NaN];
    if (name.endsWith("_ms")) {
      const seconds = text.split(":").reduce((sum, part) => sum * 60 + Number(part), 0);
      expect(Math.round(seconds / 60), `${name} on the page`).toBe(expected);
      expect(Math.round(value / 1000), `${name} from the CLI`).toBe(seconds);
    } else {
      expect(parseFloat(text), `${name} on the page`).toBe(expected);
      expect(Number((text.endsWith("%") ? value * 100 : value).toFixed(1)), `${name} from the CLI`).toBe(expected);
    }
  }
}

test("the dashboard agrees with the CLI and with a hand calculation", async ({
  cluster,
  workspace,
  page,
  open,
  directory,
}) => {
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
  const dashboard = new ConsolePage(await open(sue, "/console", { page }));
  const tenant = ["--tenant", workspace.id];
  const period = ["--from", new Date(yesterday(0)).toISOString(), "--to", new Date(yesterday(24)).toISOString()];
  const report = (by: string, format: string) =>
    cluster.cli("report", ...tenant, ...period, "--by", by, "--format", format);
  const printed: Record<string, Metrics<number>> = {};
  for (const by of ["tenant", "queue", "agent", "channel"]) {
    for (const row of JSON.parse(await report(by, "json")).rows) printed[row.name ?? row.channel ?? "all"] = row;
  }
  const expectRow = async (name: string, calculated: Metrics<number>) =>
    expectMetrics(await dashboard.row(name), printed[name], calculated);

  await test.step("who is waiting, and which agents are available?", async () => {
    await dashboard.shows("hal", "#longest");
    const { queues } = JSON.parse(await cluster.cli("report", ...tenant, "--live", "--format", "json"));
    const support = queues.find(({ row }: { row: { name: string } }) => row.name === "support");
    expectMetrics(await dashboard.row("support", "#queues"), support.waiting[0], { waiting: 2 });
    await dashboard.shows("ken", ".agents .free");
    await dashboard.shows("mia", ".agents .busy");
    await checkPage(page, "console-wallboard");
  });

  await test.step("why is this customer waiting, and can an ineligible agent take the chat anyway?", async () => {
    await dashboard.click("#longest tbody button", "gus");
    await dashboard.shows("No agent can take the conversation now", "#why");
    await dashboard.click("dialog button", "ken");
    await dashboard.shows(/ken .*support/, "#why-not");
    await checkPage(page, "console-why");
    await dashboard.click("dialog button", "Give it to ken");
    await dashboard.shows("Busy 2", "#presences");
  });

  await test.step("what is an agent writing?", async () => {
    await dashboard.click(".agents button", "mia");
    await dashboard.click("dialog tbody button", "finn");
    const link = page.getByRole("link", { name: "Open in the inbox" });
    const inbox = agentInbox(await open(sue, await link.evaluate((anchor: HTMLAnchorElement) => anchor.pathname)));
    await expect(inbox.log).toContainText("About the delivery.");
    while (await page.locator("dialog[open]").count()) await dashboard.closeDialog();
  });

  await test.step("what was yesterday's service level, in total and by queue?", async () => {
    await dashboard.goTo("Reports");
    await dashboard.selectTab("Yesterday");
    expectMetrics(await dashboard.totals(), printed.all, {
      offered: 5,
      answered: 4,
      abandoned: 1,
      service_level: 60,
      wait_max_ms: 10,
      satisfaction: 66.7,
    });
    await expectRow("support", { offered: 3, abandoned: 1, service_level: 33.3 });
    await expectRow("support", { average_speed_of_answer_ms: 5, first_reply_ms: 5, full_resolution_ms: 13 });
    await expectRow("sales", { offered: 2, abandoned: 0, service_level: 100 });
    const chart = page.locator(".panel:has(.plot)").first();
    await chart.evaluate((panel: HTMLElement & { point(index: number): void }) => panel.point(9));
    await dashboard.shows(/Answered 3\s+Abandoned 1\s+09:00/, ".legend");
    await checkPage(page, "console-reports");
  });

  await test.step("how much did each channel and each agent handle?", async () => {
    await dashboard.selectTab("Channel");
    await expectRow("sms", { offered: 1 });
    await expectRow("web_chat", { offered: 4 });
    await dashboard.selectTab("Agent");
    await expectRow("mia", { handled: 2, average_handling_time_ms: 8, handling_ms: 16, satisfaction: 50 });
    await expectRow("ken", { handled: 2, average_handling_time_ms: 3, satisfaction: 100 });
  });

  await test.step("the report has a CSV export, definitions and an equivalent command", async () => {
    const [download] = await Promise.all([page.waitForEvent("download"), dashboard.click("button", "CSV")]);
    expect(readFileSync(await download.path(), "utf8").trim()).toBe(await report("agent", "csv"));
    await dashboard.click("button", "What it means");
    await dashboard.shows("answered_within / (answered + abandoned - abandoned_within)", "dialog");
    await dashboard.closeDialog();
    await dashboard.click("button", "By command");
    const [, ...args] = (await page.locator("dialog pre").first().innerText()).split(" ");
    expect(await cluster.cli(...args)).toBe(await report("agent", "table"));
    await dashboard.closeDialog();
  });

  await test.step("when were the most customers waiting, and what caused the longest wait?", async () => {
    await dashboard.goTo("A day again");
    await dashboard.selectTab("Yesterday");
    await expect(page.locator("#clock")).toHaveText("09:00");
    expect(await dashboard.row("support")).toMatchObject({ waiting: "2" });
    await checkPage(page, "console-playback");
    await dashboard.click("button", "Play");
    await expect.poll(() => dashboard.totals()).toMatchObject({ waiting: "0" });
    await dashboard.click("#longest tbody button");
    await expect(page.locator("dialog h2").first()).toHaveText("bob");
    await dashboard.shows(/up to 2 waited in this queue and 1 were served.*\nmia was chosen from 1 member/, "#why");
    await dashboard.closeDialog();
  });

  await test.step("how satisfied are customers, and which topic has the worst feedback?", async () => {
    await dashboard.goTo("Voice of the customer");
    // NPS: two promoters and one detractor. Conversion: one of five answered customers, including Finn.
    expect(await dashboard.totals()).toEqual({
      satisfaction: "66.7%",
      ratings: "3",
      nps: "33",
      nps_answers: "3",
      conversion: "20%",
      orders: "1",
      revenue: "€40.00",
    });
    await dashboard.shows("A fair price.", ".quotes");
    await checkPage(page, "console-feedback");
    await dashboard.selectTab("Topic");
    expect(await dashboard.row("refund")).toMatchObject({ nps: "-100" });
    expect(await dashboard.row("price")).toMatchObject({ nps: "100" });
    await dashboard.openRow("refund");
    await dashboard.shows(/^Comment: Ten minutes for a refund!\s+2 ★ · support · mia[^\n]*$/, ".quotes");
  });

  await test.step("what if the sales queue handled refunds?", async () => {
    const condition = "attributes.topic in ['price', 'refund']";
    await dashboard.goTo("Compare policies");
    await dashboard.selectTab("Yesterday");
    await dashboard.choose("part", "Rules");
    await dashboard.field("/0/when").fill(condition);
    await dashboard.click("main .primary");
    await dashboard.shows("All queues", "#compared");

    const [trace, policy] = [join(directory, "trace.json"), join(directory, "policy.toml")];
    await cluster.cli("replay", "export", ...tenant, ...period, "--out", trace);
    const current = await cluster.cli("policy", "show", ...tenant);
    writeFileSync(policy, current.replace("attributes.topic == 'price'", condition));
    const [, { all: a }, { all: b }] = JSON.parse(
      await cluster.cli("replay", "run", trace, "--policy", policy, "--json"),
    );
    const [level, wait] = [await dashboard.row("Service level"), await dashboard.row("Longest wait")];
    expectMetrics(level, { a: a.within_target / a.offered, b: b.within_target / b.offered }, { a: 60, b: 80 });
    expectMetrics({ a_ms: wait.a, b_ms: wait.b }, { a_ms: a.longest_ms, b_ms: b.longest_ms }, { a_ms: 10, b_ms: 4 });
    await checkPage(page, "console-compare");
  });

  expect(workspace.sentMessages, "Dora receives one survey despite the restart").toMatchObject([{ to: "+81900000" }]);
});
