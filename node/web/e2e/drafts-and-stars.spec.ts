// Finding a conversation again, and passing its content on to others.

import { readFile } from "node:fs/promises";
import { CHROMIUM, checkScreen, DESKTOP, expect, PHONE, test } from "./support";
import { agentInbox } from "./support/inbox";

test.use({ launchOptions: { executablePath: CHROMIUM } });

test("a draft is listed, shared and used by a colleague", async ({ workspace, mia, ken, open }) => {
  await workspace.chat("Otto Falk", "When do you open?");
  const chat = await workspace.chat("Ann Lee", "My parcel is torn.");
  await mia.accept(chat.id);
  const ui = agentInbox(await open(mia, `/inbox/drafts/${chat.number}`));
  await expect(ui.page.getByText("No drafts")).toBeVisible();
  await ui.tab("Reply");
  await ui.keys.insertText("We will send a new one.");
  await expect(ui.rows).toHaveText([/Ann Lee/]);
  await ui.button("Share draft").click();
  await ui.dialog.getByRole("button", { name: "Colleague" }).click();
  await ui.option("Ken Sato").click();
  await checkScreen(ui.page, "share-draft", { sizes: [PHONE, DESKTOP] });
  await ui.submit("Share");
  await expect(ui.editor()).toHaveText("We will send a new one.");

  const colleague = agentInbox(await open(ken, chat.path));
  await colleague.button("Use as reply").click();
  await expect(colleague.editor()).toHaveText("We will send a new one.");
});

test("a star lists a conversation, and a key undoes marking it as spam", async ({ workspace, mia, open }) => {
  await workspace.email({ name: "Otto Falk", subject: "Opening hours", text: "When do you open?" });
  const email = await workspace.email({ subject: "Invoice", text: "Where is it?" });
  const ui = agentInbox(await open(mia, `/inbox/starred/${email.number}`));
  await expect(ui.page.getByText("No starred conversations")).toBeVisible();
  await ui.act("Star");
  await expect(ui.rows).toHaveText([/Invoice/]);
  await expect(ui.rows.getByRole("img", { name: "Starred" })).toBeVisible();
  await checkScreen(ui.page, "starred", { sizes: [DESKTOP] });
  await ui.act(/^Mark as spam$/);
  await expect(ui.log).toContainText("Closed as spam");
  await expect(ui.rows).toHaveCount(0);
  await expect(ui.page.getByRole("button", { name: "Undo", exact: true })).toBeVisible();
  await ui.keys.press("z");
  await expect(ui.rows).toHaveCount(1);
  await ui.act("Remove star");
  await expect(ui.rows).toHaveCount(0);
});

test("a note links to a conversation, and is downloaded only on request", async ({ workspace, mia, open }) => {
  const other = await workspace.chat("Otto Falk", "When do you open?");
  const chat = await workspace.chat("Ann Lee", "My parcel is torn.");
  await mia.accept(chat.id);
  const ui = agentInbox(await open(mia, chat.path));
  await ui.send(`Same courier as #${other.number}.`, "Note");
  const link = ui.log.getByRole("link", { name: `#${other.number}` });
  await expect(link).toBeVisible();
  async function download(action: string) {
    const [file] = await Promise.all([ui.page.waitForEvent("download"), ui.act(action)]);
    return readFile(await file.path(), "utf8");
  }
  const copy = await download("Download transcript");
  expect(copy).toMatch(/Ann Lee.*My parcel is torn/s);
  expect(copy).not.toMatch(/courier|conv_|joined/);
  expect(await download("Download with internal notes")).toMatch(/Ann Lee.*My parcel is torn.*Same courier/s);
  await link.click();
  await expect(ui.log).toContainText("When do you open?");
});
