import { checkScreen, expect, test } from "./support";
import { agentControls } from "./support/agent";
import { CustomerChat, checkPage, shopPage } from "./support/chat";

// A long name from the folk tale Jugemu, and a long word with no line break opportunity.
const NAME = "寿限無寿限無五劫の擦り切れ海砂利水魚の水行末雲来末風来末";
const WORD = "Donaudampfschifffahrtselektrizitätenhauptbetriebswerk";

test.use({
  locale: "ja",
  tenantExtra: `
    [[widget]]
    name = "shop"
    title = { en = "Ask Hana", ja = "ハナに質問" }
    greeting = { ja = "お茶や器、配送のことなど、何でもお聞きください。" }
    fields = [
      { name = "email", label = { ja = "メールアドレス（任意）" }, type = "email" },
      { name = "topic", label = { ja = "ご用件" }, choices = ["product", "billing"] },
    ]`,
});

test("the widget and the inbox fit Japanese, long names and right-to-left layout", async ({
  workspace,
  mia,
  page,
  open,
  serve,
}) => {
  test.slow();
  const inbox = await open(mia);
  const agent = agentControls(inbox);
  await agent.button("オンラインにする").first().click();
  // Another button moves under the pointer, and would show its tooltip.
  await inbox.mouse.move(0, 0);
  // The widget takes its language and direction from the host page.
  const site = await serve(({ url = "" }) =>
    shopPage(workspace, { lang: url === "/rtl" ? "ar" : "ja", dir: url.slice(1) }),
  );
  const chat = await CustomerChat.visit(page, `${site}/ltr`);
  await chat.command("attributes", { name: NAME, company: WORD });
  await chat.launcher.click();
  await chat.shows("ハナに質問");
  await chat.openForm();
  await checkPage(page, "ja-widget-form");
  await chat.start(`${NAME}と申します。${WORD}`);

  await expect(inbox.getByRole("article", { name: NAME })).toContainText("申します");
  await checkScreen(inbox, "ja-offer");
  await inbox.keyboard.press("Alt+a");
  await expect(inbox.locator("section [role=log]")).toContainText("申します");
  await agent.send(`${WORD}ですね。`);
  await chat.shows("ですね");
  await checkPage(page, "ja-widget");
  await checkScreen(inbox, "ja-inbox", { strictLayout: true });
  await inbox.keyboard.press("Control+k");
  await expect(inbox.getByRole("dialog")).toBeVisible();
  await checkScreen(inbox, "ja-commands", { strictLayout: true });
  await inbox.keyboard.press("Escape");

  await CustomerChat.visit(page, `${site}/rtl`);
  await expect(page.locator("kaiwa-widget")).toHaveAttribute("dir", "rtl");
  await chat.shows("申します");
  await checkPage(page, "rtl-widget");
  await inbox.evaluate(() => document.documentElement.setAttribute("dir", "rtl"));
  await checkScreen(inbox, "rtl-inbox", { strictLayout: true });
  await chat.end();
  await expect(page.locator("#rating")).toBeVisible();
  await checkPage(page, "rtl-rating");
});

test("the chat page fits Japanese", async ({ workspace, open }) => {
  const chat = new CustomerChat(await open(workspace.customer("yuki")));
  await chat.openForm();
  await chat.firstMessage.fill("青いものはありますか？");
  await checkPage(chat.page, "ja-chat-form");
  await chat.startButton.click();
  await chat.shows("青いもの", "#entries");
  await checkPage(chat.page, "ja-chat");
});
