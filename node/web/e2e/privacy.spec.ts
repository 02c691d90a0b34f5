import { readFileSync } from "node:fs";
import { checkScreen, DESKTOP, expect, importHistory, test } from "./support";
import { fromMenu } from "./support/auth";
import { controls, save, saveBar, saveButton } from "./support/settings";

test("B8: retention says how much it erases, and erases no more than that", async ({ workspace, ada, open }) => {
  test.slow();
  const ages = { "Ann Lee": 400, "Bob Ray": 200, "Cy Held": 200, "Dee Fox": 10 };
  const ids = await importHistory(
    workspace,
    Object.entries(ages).map(([name, daysAgo]) => ({ name, daysAgo, text: "Where is my order?" })),
  );
  const page = await open(ada, "/settings/legal-holds", { account: true });
  const { button, link, field } = controls(page);
  const days = page.getByLabel("Days to keep conversations");
  // Toasts have this role too.
  const question = page.getByRole("alertdialog", { name: /\?$/ });
  const rules = () => workspace.admin.get("/resources/retention_rule");
  async function chooseContact(name: string) {
    await page.getByRole("button", { name: "Choose a contact" }).click();
    await page.getByRole("option", { name }).click();
  }

  await test.step("place a legal hold", async () => {
    await button("New hold").click();
    await chooseContact("Cy Held");
    await field("Reason").fill("Case 114");
    await button("Place hold").click();
    await expect(page.getByRole("row", { name: "Cy Held" })).toContainText("Case 114");
    await checkScreen(page, "legal-holds", { sizes: [DESKTOP] });
  });

  await test.step("a rule needs a period and a confirmation", async () => {
    await link("Data retention").click();
    await link("New rule").click();
    await expect(days).toHaveValue("");
    await field("Name").fill("Everything");
    await saveButton(page).click();
    await expect(days).toBeFocused();
    await days.fill("1");
    await saveButton(page).click();
    await expect(question).toContainText("Permanently erase 3 conversations?");
    await expect(question.getByRole("button", { name: "Cancel" })).toBeFocused();
    await page.keyboard.press("Enter");
    await expect(question).toBeHidden();
    expect(await rules()).toMatchObject({ resources: [] });
    await days.fill("90");
    await saveButton(page).click();
    await expect(question).toContainText(/1 is under a legal hold.*1 newer conversation will be erased on/);
    await checkScreen(page, "retention-confirm");
    await button("Erase 2 conversations").click();
    await expect(page.getByRole("row", { name: "Everything" })).toContainText("90 days");
  });

  // The next purge is up to a minute away.
  await test.step("meanwhile, add a redaction rule and a blocklist entry", async () => {
    await link("Redaction").click();
    await link("New rule").click();
    await field("Name").fill("Cards");
    await checkScreen(page, "redaction", { sizes: [DESKTOP] });
    await save(page);
    const chat = await workspace.chat("Eve Moss", "My card is 4111 1111 1111 1111");
    expect((await chat.messages()).join()).toMatch(/My card is \D+1111/);
    await link("Blocklist").click();
    await link("New entry").click();
    await field("Email address or domain").fill("spam.example");
    await checkScreen(page, "blocklist", { sizes: [DESKTOP] });
    await save(page);
    expect(await workspace.admin.get("/resources/blocklist")).toMatchObject({
      resources: [{ name: expect.not.stringContaining("spam"), resource: { email: "spam.example" } }],
    });
  });

  const stored = () =>
    Promise.all(
      ids.map((id) =>
        ada.conversation(id).then(
          () => true,
          () => false,
        ),
      ),
    );
  await expect.poll(stored, { timeout: 75_000 }).toEqual([false, false, true, true]);

  await test.step("reverting and deleting also ask", async () => {
    await link("Data retention").click();
    await link("Everything").click();
    await days.fill("3650");
    await saveButton(page).click();
    await button("Apply rule").click();
    await expect(question).toBeHidden();
    await expect(saveBar(page)).toHaveCount(0);
    await fromMenu(page, "More actions", "Delete");
    await expect(question).toContainText("3 conversations will no longer have a rule");
    await button("Cancel").click();
    await button("History").click();
    await button("Revert to this version").click();
    await expect(question).toContainText("erased 90 days after they start");
    await button("Cancel").click();
    expect(await rules()).toMatchObject({ resources: [{ resource: { retention_days: 3650 } }] });
  });

  await test.step("export and erase one person", async () => {
    await page.goto("/settings/data-requests");
    await chooseContact("Dee Fox");
    const [download] = await Promise.all([page.waitForEvent("download"), button("Export personal data").click()]);
    expect(readFileSync(await download.path(), "utf8")).toContain("Where is my order?");
    await checkScreen(page, "data-requests", { sizes: [DESKTOP] });
    await button("Erase…").click();
    await expect(question).toContainText("1 conversation");
    await button("Erase permanently").click();
    await expect.poll(stored).toEqual([false, false, true, false]);
    await page.reload();
    await expect(page.getByRole("row", { name: /No\. \d+: a contact/ })).toBeVisible();
  });
});

test("the retention policy says what it removes before it applies", async ({ workspace, ada, open }) => {
  await importHistory(workspace, [{ name: "Ann Lee", daysAgo: 400, text: "Where is my order?" }]);
  const page = await open(ada, "/settings/retention", { account: true });
  const question = page.getByRole("alertdialog", { name: /\?$/ });
  const policies = () => workspace.admin.get("/resources/retention_policy");
  await page.getByLabel("Days to keep inactive contacts").fill("365");
  await page.getByLabel("Days to keep report data").fill("90");
  await checkScreen(page, "retention-policy");
  await saveButton(page).click();
  await expect(question).toContainText(/of report data from before .* will be removed/);
  await checkScreen(page, "retention-policy-confirm");
  await question.getByRole("button", { name: "Cancel" }).click();
  expect(await policies()).toMatchObject({ resources: [] });
  await saveButton(page).click();
  await question.getByRole("button", { name: "Remove data" }).click();
  await expect(saveBar(page)).toHaveCount(0);
  expect(await policies()).toMatchObject({ resources: [{ resource: { contact_days: 365, report_days: 90 } }] });
});

test("a receipt says what an erasure kept, but not whose data it erased", async ({ workspace, ada, open }) => {
  await importHistory(workspace, [{ name: "Ann Lee", text: "Where is my order?" }]);
  await importHistory(workspace, [{ name: "Bob Ray", text: "Is it in stock?" }]);
  await workspace.admin.put("/resources/blocklist/abuse", { email: "ann.lee@example.org" });
  await workspace.admin.delete("/contacts/bob.ray");
  const page = await open(ada, "/settings/data-requests", { account: true });
  const { button } = controls(page);
  await page.getByRole("button", { name: "Choose a contact" }).click();
  await page.getByRole("option", { name: "Ann Lee" }).click();
  await button("Erase…").click();
  await button("Erase permanently").click();
  const result = await page.getByText(/The contact was erased \(receipt no\. \d+\)/).innerText();
  const number = Number(result.replace(/\D/g, ""));
  const row = page.getByRole("row", { name: `No. ${number}:` });
  await expect(row).toContainText("Ada Novak");
  await expect(row).toContainText(/Kept .*block/);
  await expect(page.getByRole("row").last()).toContainText("Operator (test)");
  await checkScreen(page, "erasure-receipts");
  const [download] = await Promise.all([page.waitForEvent("download"), row.getByRole("button").click()]);
  const receipt = readFileSync(await download.path(), "utf8");
  expect(JSON.parse(receipt)).toMatchObject({ number, target: "contact" });
  expect(receipt).not.toMatch(/ann.lee/i);
});
