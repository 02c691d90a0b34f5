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
