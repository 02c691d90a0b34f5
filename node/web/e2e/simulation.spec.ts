import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { checkScreen, expect, test } from "./support";
import { choose } from "./support/policy";
import { DESKTOP } from "./support/screen";
import { controls, saveBar } from "./support/settings";
import { NOON_ZONE, yesterday } from "./support/time";
import { clockAt, playYesterday, restart, TENANT } from "./support/yesterday";

test.use({
  timezoneId: NOON_ZONE,
  tenantFile: TENANT,
  // biome-ignore lint/correctness/noEmptyPattern: Playwright reads a fixture's dependencies from this pattern.
  nodeEnv: ({}, use) => use(clockAt(yesterday(8, 55))),
});

test("task 34: a supervisor simulates sending refunds to the sales queue", async ({
  cluster,
  workspace,
  open,
  directory,
}) => {
  test.slow();
  await playYesterday(workspace);
  await restart(workspace);
  const page = await open(workspace.staff("sue", "supervisor"), "/automation/simulation");
  const { button, field } = controls(page);
  const [main, dialog] = [page.getByRole("main"), page.getByRole("dialog")];
  await expect(main).toContainText("Both sides are the same");
  await choose(main, "Period", "Yesterday");
  await choose(main, "Change a setting", "New rule");
  await field("Name").fill("refunds");
  await button("Add condition").click();
  await page.getByRole("option", { name: /^Attribute/ }).click();
  await field("Attribute key").fill("topic");
  await field("Value").fill("refund");
  await choose(dialog, "Queue", "sales");
  await button("Done").click();
  // Renaming a queue must not cost it its agents.
  await choose(main, "Change a setting", "Queue “sales”");
  await field("Name").fill("sales and refunds");
  await checkScreen(page, "simulation-edit", { sizes: [DESKTOP] });
  await button("Done").click();
  await checkScreen(page, "simulation", { sizes: [DESKTOP] });
  await button("Run simulation").click();

  const cells = (name: string) =>
    page.getByRole("table", { name: "All queues" }).getByRole("row", { name }).getByRole("cell");
  await expect(cells("Service level")).toHaveText(["Service level", "60%", "60%", "80%", "+20 pts"]);
  await expect(saveBar(page), "a supervisor cannot publish").toHaveCount(0);
  await checkScreen(page, "simulation-results");

  await test.step("the page agrees with the CLI", async () => {
    const [trace, policy] = [join(directory, "trace.json"), join(directory, "policy.toml")];
    const period = ["--from", new Date(yesterday(0)).toISOString(), "--to", new Date(yesterday(24)).toISOString()];
    await cluster.cli("replay", "export", "--tenant", workspace.id, ...period, "--out", trace);
    const current = await cluster.cli("policy", "show", "--tenant", workspace.id);
    writeFileSync(policy, current.replace("== 'price'", "in ['price', 'refund']"));
    const runs = JSON.parse(await cluster.cli("replay", "run", trace, "--policy", policy, "--json"));
    for (const [index, { level, minutes }] of [
      { level: 0.6, minutes: 10 },
      { level: 0.8, minutes: 4 },
    ].entries()) {
      const { within_target, offered, longest_ms } = runs[index + 1].all;
      expect([within_target / offered, Math.round(longest_ms / 60_000)]).toEqual([level, minutes]);
      const seconds = Math.round(longest_ms / 1000);
      await expect(cells("Longest wait").nth(index + 2)).toHaveText(
        `${Math.floor(seconds / 60)}m ${seconds % 60}s`.replace(" 0s", ""),
      );
    }
  });

  await test.step("rejected customers are counted, but not as a queue", async () => {
    await button("Reset").click();
    await choose(main, "Change a setting", "Queue “support”");
    await dialog.getByText("Queue limits").click();
    await dialog.getByLabel("Maximum queue size").fill("1");
    await button("Done").click();
    await button("Run simulation").click();
    await expect(cells("Turned away")).toHaveText(["Turned away", "0", "0", "1", "+1"]);
    await expect(main.locator("summary", { hasText: "Queue" })).toHaveText(["Queue “sales”", "Queue “support”"]);
  });
});
