// Follows docs/developers/translating.md with the Translate Toolkit, on the built server.

import { execFile } from "node:child_process";
import { readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";
import { checkScreen, DESKTOP, expect, type Schemas, test } from "./support";
import { userMenu } from "./support/auth";
import { CustomerChat, checkPage, shopPage } from "./support/chat";

test.use({
  nodeEnv: ({ directory }, use) => use({ KAIWA_NODE__TRANSLATIONS_DIR: directory }),
  tenantExtra: `
    help_center = [{ name = "default", title = { fa = "راهنما" }, default_language = "fa", published = true }]
    article = [{ name = "tea", title = { fa = "چای" }, text = { fa = "چای سبز" } }]`,
});

test("a translator adds a right-to-left language with gettext tools and no build", async ({
  cluster,
  workspace,
  directory,
  mia,
  sue,
  open,
  page,
  serve,
}) => {
  test.slow();
  const run = (tool: string, ...args: string[]) =>
    promisify(execFile)(tool, ["--progress=none", ...args], { cwd: directory });
  await cluster.cli("translations", "export", directory);
  for (const [index, [source, target]] of (
    [
      ["app/en", "app/fa"],
      ["widget/en.json", "widget/fa.json"],
      ["server/en.json", "server/fa.json"],
    ] as const
  ).entries()) {
    const [template, translated] = source.endsWith(".json") ? [`${index}.pot`, `${index}.po`] : ["pot", "po"];
    await run("json2po", "--pot", source, template);
    // Stands in for the translator: every message becomes xxxMESSAGExxx.
    await run("podebug", "--rewrite=xxx", template, translated);
    await run("po2json", "--removeuntranslated", "--template", source, translated, target);
  }
  const report = await cluster.cli("translations", "check", directory);
  expect(report).toMatch(/^app\/fa: (\d+) of \1 messages\nwidget\/fa: (\d+) of \2 messages\nserver\/fa: (\d+) of \3 /);

  await test.step("a mistake is reported, and only that message stays in English", async () => {
    const path = join(directory, "app/fa/inbox.json");
    writeFileSync(path, readFileSync(path, "utf8").replace("xxxMentionsxxx", "{oops}"));
    await expect(cluster.cli("translations", "check", directory)).rejects.toThrow(
      "app/fa/inbox.json: `view.mentions`: the English message has no placeholder {oops}",
    );
    // A correction of a built-in language needs only the corrected message.
    writeFileSync(join(directory, "widget/de.json"), JSON.stringify({ "launcher.open": "Plaudern" }));
    await cluster.cli("config", "reload");
  });

  await workspace.chat("Ann Lee", "Do you ship to Norway?");
  const inbox = await open(mia, "/inbox/all");
  await userMenu(inbox).click();
  await inbox.getByRole("menuitemradio", { name: "فارسی" }).click();
  await expect(inbox.locator("html")).toHaveAttribute("dir", "rtl");
  await expect(inbox.getByRole("button", { name: "xxxUser menu: Mia Bergxxx" })).toBeVisible();
  await inbox.getByText("Do you ship to Norway?").click();
  await expect(inbox.getByRole("log")).toContainText("Norway");
  await checkScreen(inbox, "added-inbox", { sizes: [DESKTOP] });
  await inbox.goto(`${workspace.url}/inbox/mentions`);
  await expect(inbox).toHaveTitle(/(?<!xxx)Mentions.*/);

  const reports = await open(sue, "/reports", { locale: "fa-IR" });
  await expect(reports.getByText("xxxOverviewxxx").first()).toBeVisible();
  const summary = await sue.get<Schemas["ReportSummary"]>(
    "/v1/reports/summary?locale=fa&from=2026-01-01&to=2026-01-02",
  );
  expect(summary.title).toBe("xxxOverviewxxx");

  const site = await serve(({ url = "" }) => shopPage(workspace, { lang: url.slice(1) }));
  const chat = await CustomerChat.visit(page, `${site}/de`);
  await expect(chat.launcher).toHaveAccessibleName("Plaudern");
  await chat.launcher.click();
  await expect(chat.launcher).toHaveAccessibleName("Chat schließen");
  await CustomerChat.visit(page, `${site}/fa`);
  await expect(page.locator("kaiwa-widget")).toHaveAttribute("dir", "rtl");
  const chatPage = await open(workspace.customer("sara"), "/chat", { locale: "fa" });
  await new CustomerChat(chatPage).openForm();
  await expect(chatPage.getByRole("button", { name: "xxxStart chatxxx" })).toBeVisible();
  await checkPage(chatPage, "added-chat");

  await page.goto((await workspace.admin.get<Schemas["HelpCenterStatus"]>("/knowledge/help-center")).url);
  await expect(page.getByPlaceholder("xxxSearch for articlesxxx")).toBeVisible();

  await test.step("a removed language falls back to the browser's", async () => {
    rmSync(join(directory, "app/fa"), { recursive: true });
    await cluster.cli("config", "reload");
    await inbox.reload();
    await expect(userMenu(inbox)).toBeVisible();
    await expect(inbox.locator("html")).toHaveAttribute("dir", "ltr");
  });
});
