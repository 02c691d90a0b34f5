import { readFile } from "node:fs/promises";
import { checkScreen, DESKTOP, expect, test } from "./support";
import { openSetting, save } from "./support/settings";

test("caller IDs, the do-not-call list and a campaign's list", async ({ workspace, ada, open }) => {
  test.slow();
  await workspace.load(`
    queue = [{ name = "renewals" }]
    secret = [{ name = "line", value = "the-secret-of-the-voice-line" }]
    voice_line = [{ name = "main", secret = "line", country = "JP", bridge_url = "http://127.0.0.1:9", allowed_destinations = ["+81"] }]`);
  const page = await open(ada, "/settings/phone-lines/edit?name=main", { account: true });
  const button = (name: string) => page.getByRole("button", { name, exact: true });
  const choose = (name: string) => page.getByRole("option", { name }).click();
  const upload = (text: string) =>
    page
      .locator("input[type=file]")
      .setInputFiles({ name: "list.csv", mimeType: "text/csv", buffer: Buffer.from(text) });
  const outbound = page.getByRole("region", { name: "Outbound calls" });
  await outbound.getByText("Let agents place calls").click();
  await outbound.getByRole("textbox", { name: "Caller ID" }).fill("+81312340000");
  await button("Add queue").click();
  await outbound.getByRole("button", { name: /Queue/ }).last().click();
  await choose("renewals");
  await outbound.getByRole("textbox", { name: "Caller ID" }).last().fill("+81312340100");
  await outbound.getByText("Call only during set hours").click();
  await outbound.getByText("Sun", { exact: true }).click();
  await checkScreen(page, "outbound-line");
  await page.getByLabel("Calls per day").fill("300");
  await page.getByLabel("Calls per day").evaluate((input) => input.scrollIntoView({ block: "center" }));
  await checkScreen(page, "call-limits", { sizes: [DESKTOP] });
  await save(page);
  await expect
    .poll(() => workspace.admin.get("/resources/voice_line/main"))
    .toMatchObject({
      resource: {
        calls_per_day: 300,
        outbound: { queues: [{ caller_id: "+81312340100" }], calling_hours: { days: [1, 2, 3, 4, 5, 6] } },
      },
    });

  await openSetting(page, "Do-not-call list");
  await button("Add number").click();
  await page.getByLabel("Phone number").fill("090-1111-0003");
  await page.getByLabel("Reason").fill("Asked by email");
  await button("Add").click();
  await expect(page.getByRole("row", { name: "+81 90 1111 0003" })).toContainText("Asked by email");
  await upload("090-1111-0004\n+1 202 555 0123\n");
  await expect(page.getByText("Imported 2 of 2 rows.")).toBeVisible();
  await button("Done").click();
  await checkScreen(page, "do-not-call");
  await button("Remove +819011110004").click();
  await button("Remove").click();
  await page.getByLabel("Look up a number").fill("09011110004");
  await expect(page.getByText("This number is not on the list")).toBeVisible();

  await page.goto(new URL("/automation/call-campaigns", page.url()).href);
  await page.getByText("New call campaign").click();
  await page.getByRole("textbox", { name: "Name" }).fill("Welcome calls");
  await page.getByRole("button", { name: "Queue" }).click();
  await choose("renewals");
  await page.getByRole("button", { name: "Phone line" }).click();
  await choose("main");
  await button("Create").click();
  await upload(
    "Name,Phone,Plan\nHana Sato,090-1111-0001,Gold\nTaro Ito,090-1111-0002,Basic\nYui,090-1111-0003,\nBen,+442079460123,\n",
  );
  await expect(page.getByText("Imported 2 of 4 rows.")).toBeVisible();
  await expect(page.getByRole("row", { name: "090-1111-0003" })).toContainText("On the do-not-call list");
  await checkScreen(page, "call-list-import", { sizes: [DESKTOP] });
  await button("Done").click();
  await page.getByRole("row", { name: "Taro Ito" }).scrollIntoViewIfNeeded();
  await checkScreen(page, "call-campaign");
  const download = page.waitForEvent("download");
  await button("Export CSV").click();
  expect(await readFile(await (await download).path(), "utf8")).toMatch(/Gold.*819011110001.*Hana Sato.*pending/);
});
