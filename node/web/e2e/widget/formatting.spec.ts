import { expect, test } from "../support";
import { CustomerChat, shopPage } from "../support/chat";

test("the widget renders a formatted reply, but not HTML", async ({ workspace, mia, page, serve }) => {
  const chat = await CustomerChat.visit(page, await serve(() => shopPage(workspace)));
  await chat.launcher.click();
  await chat.start("Where is my order?");
  const reply = "It **has shipped** &amp; is <u>here</u>:\n\n- [Track it](https://carrier.example/1)";
  await mia.send(await mia.accept(), reply, "text/markdown");
  await expect(chat.transcript.locator("strong")).toHaveText("has shipped");
  await expect(chat.transcript.getByRole("link")).toHaveAttribute("href", "https://carrier.example/1");
  await chat.shows("It has shipped & is <u>here</u>:");
});

test("a customer opens a link in a plain reply, and unsafe links stay text", async ({
  workspace,
  mia,
  open,
  serve,
}) => {
  const carrier = await serve(() => ({ body: "<title>Tracking</title>" }));
  const { id, person } = await workspace.chat("Ann Lee", "Where is my order?");
  await mia.accept(id);
  const chat = new CustomerChat(await open(person));
  await mia.send(id, "[**Win**](javascript:alert(1)) ![pixel](https://tracker.example/p.png)", "text/markdown");
  await mia.send(id, `Track it (${carrier}/parcel?id=1).`);
  await expect(chat.transcript.locator("strong")).toHaveText("Win");
  await expect(chat.transcript.locator("a, img")).toHaveText([`${carrier}/parcel?id=1`]);
  const [tab] = await Promise.all([
    chat.page.context().waitForEvent("page"),
    chat.transcript.getByRole("link").click(),
  ]);
  await expect(tab).toHaveTitle("Tracking");
  expect(await tab.evaluate(() => [window.opener, document.referrer])).toEqual([null, ""]);
});

test("a long message is sent whole or returned, but never cut", async ({ workspace, open }) => {
  const { person, messages } = await workspace.chat("Ann Lee", "Here is the log");
  const chat = new CustomerChat(await open(person));
  const [long, tooLong] = ["word ".repeat(3000).trim(), "あ".repeat(15_000)];
  for (const text of [long, tooLong]) await chat.send(text);
  await chat.shows("This is too large to send.");
  await expect(chat.input).toHaveValue(tooLong);
  expect(await messages()).toEqual(["Here is the log", long]);
});

test("Japanese text ends a bare URL in a formatted reply", async ({ workspace, mia, open }) => {
  const { id, person } = await workspace.chat("Ann Lee", "Hello");
  await mia.send(await mia.accept(id), "詳細はhttps://a.example/faqを**必ず**ご覧ください。", "text/markdown");
  const { transcript } = new CustomerChat(await open(person));
  await expect(transcript.locator("strong")).toHaveText("必ず");
  await expect(transcript.getByRole("link")).toHaveAttribute("href", "https://a.example/faq");
});
