// The language model is a stub with fixed responses. `node/acceptance/ai/test_language_model.py` tests a real one.

import { readFileSync } from "node:fs";
import { checkScreen, expect, REPOSITORY, type Schemas, test } from "./support";
import { flowBuilder } from "./support/builder";
import { CustomerChat, checkPage, expectText, shopPage } from "./support/chat";
import { agentInbox } from "./support/inbox";
import { controls } from "./support/settings";

const QUESTION = "Google Playで課金した分の返金はいつですか";
const SUGGESTION = "5営業日以内に返金いたします。";
const TRANSLATIONS: Record<string, string> = {
  [QUESTION]: "When is my Google Play refund due?",
  "On Friday.": "金曜日です。",
  Parking: "駐車場",
  "Parking is free.": "駐車場は無料です。",
};

function complete(task: string, text: string): string {
  if (task.startsWith("Classify")) {
    const sentiment = text.includes("ひどい") ? "angry" : "neutral";
    return JSON.stringify({ intent: "billing", sentiment, "may leave": "yes", press: "no" });
  }
  if (task.startsWith("Translate")) return TRANSLATIONS[text] ?? text;
  if (task.startsWith("Summarize"))
    return text.includes("金曜日") ? "Refund promised for Friday." : "Asks about a refund.";
  return text.includes("5営業日") ? SUGGESTION : "?";
}

const sample = (name: string) => readFileSync(`${REPOSITORY}/ops/bots/${name}.toml`, "utf8");

test.use({
  nodes: 3,
  tenantFile: `
    queue = [{ name = "front", handoff_queue = "people" }, { name = "people" }, { name = "unstaffed" }]
    agent = [
      { name = "robo", queues = ["front"], attributes = { bot = true } },
      { name = "Mia Berg", queues = ["people"] },
      { name = "Sue Okafor", role = "supervisor" },
      { name = "Ada Novak", role = "administrator" },
    ]
    rule = [{ name = "labels", when = "attributes.language == 'ja' && attributes.intent == 'billing'", queues = ["front"] }]
    fallback = { queues = ["unstaffed"] }
    bot = [{ name = "robo", flow = "answers", handoff_queue = "people" }]
    widget = [{ name = "shop", origins = ["*"], articles = true }]
    tag = [{ name = "may leave" }, { name = "press" }]
    ${sample("articles")}
    ${sample("answers")}`,
});

test("a question goes through an article, a flow, a handoff and a summary", async ({
  workspace,
  mia,
  sue,
  page,
  ada,
  open,
  serve,
}) => {
  test.slow();
  const model = await serve((_, body) => {
    const [task, text] = JSON.parse(body).messages;
    return { json: { choices: [{ message: { content: complete(task.content, text.content) } }] } };
  });
  await workspace.load(`
    llm_provider = [{ name = "stub", url = "${model}/v1", model = "stand-in" }]
    [[assistant]]
    name = "assistant"
    llm_provider = "stub"
    detect_language = true
    intents = { billing = "payments and refunds" }
    classification_timeout = "20s"
    negative_sentiment_priority = 8
    suggestions = true
    summaries = true
    tags = ["may leave", "press"]
    translation = true`);
  const conversation = async () => (await sue.get<Schemas["ConversationPage"]>("/v1/conversations")).conversations[0];
  const from = (await workspace.leader()).url;
  const chat = await CustomerChat.visit(page, await serve(() => shopPage(workspace, { lang: "ja", from })));

  await test.step("the suggested article does not help, so the flow starts", async () => {
    await chat.launcher.click();
    await chat.openForm();
    await chat.firstMessage.fill(QUESTION);
    await page.locator("#articles summary", { hasText: "返金の時期" }).click();
    await chat.shows("5営業日以内");
    await checkPage(page, "bots-article");
    await page.getByRole("button", { name: "いいえ" }).click();
    await chat.startButton.click();
    await chat.shows("メールアドレスを教えてください");
  });

  const author = await open(ada, "/reports/content-gaps", { account: true });
  const { button, link, field, option } = controls(author);
  const card = (name: string) => author.getByRole("region", { name });

  await test.step("an author reviews the feedback, and writes and translates an article", async () => {
    await expect(author.getByRole("main")).toContainText(QUESTION);
    await link("Knowledge").click();
    await author.locator('a[href$="name=refunds"]').click();
    await expect(card("Status")).toContainText("Not helpful1");
    await link("Back").click();
    await link("New article").click();
    await field("Title").fill("Parking");
    await field("Text").fill("Parking is free.");
    await button("Add translation").click();
    await option("Japanese").click();
    await button("Translate with AI").click();
    await expect(field("Text")).toHaveText("駐車場は無料です。");
    await button("Publish").click();
    await expect(card("Status")).toContainText("Published");
    expect(await workspace.admin.post("/articles/search", { text: "駐車できますか", limit: 1 })).toMatchObject({
      articles: [{ title: "駐車場" }],
    });
    await checkScreen(author, "bots-author");
  });

  await test.step("the author tests an edited flow before publishing it", async () => {
    await author.goto("/automation/bots/edit?name=robo");
    const builder = flowBuilder(author);
    await author.getByRole("group").filter({ hasText: "Glad to hear it" }).press("Enter");
    await builder.field("Message").fill("Ciao!");
    await builder.say("is parking free");
    await expect(builder.log).toContainText("Parking is free.");
    await builder.button("Yes").click();
    await expect(builder.log).toContainText(/Ciao!.*Conversation ended/s);
    await checkScreen(author, "bots-flow");
    await builder.publish();
    await author.close();
  });

  await test.step("the flow continues after the leader is killed, and anger raises the priority", async () => {
    await (await workspace.leader()).kill();
    await chat.send("ひどい");
    await chat.shows("メールアドレスの形式");
    await expect.poll(conversation, { timeout: 30_000 }).toMatchObject({ priority: 8 });
    await chat.send("ａｎｎ＠ｅｘａｍｐｌｅ．ｊｐです");
    await chat.shows("担当者に引き継ぎます");
  });

  const agent = agentInbox(await open(mia));
  const showOriginal = (text: string) =>
    agent.log.getByRole("article").filter({ hasText: text }).getByText("Show original").click();

  await test.step("the agent gets a summary, the bot's findings and a translation", async () => {
    await agent.goOnline();
    await agent.accept();
    for (const text of ["Asks about a refund.", "ann@example.jp", "detected by stand-in", "返金の時期"])
      await expect(agent.panel).toContainText(text);
    await showOriginal("When is my Google Play refund due?");
    await expectText(agent.log, QUESTION);
  });

  await test.step("the agent sends a suggested reply and a translated one", async () => {
    await agent.button("Suggest a reply").click();
    await expect(agent.editor()).toHaveText(SUGGESTION);
    await checkScreen(agent.page, "bots-inbox");
    await agent.button("Send").click();
    await expect(agent.editor()).toHaveText("");
    await agent.editor().fill("On Friday.");
    await agent.button("Translate for the customer").click();
    await expect(agent.editor()).toHaveText("金曜日です。");
    await agent.button("Send").click();
    await chat.shows("金曜日です。");
    await expect(agent.log.getByRole("article").last()).toContainText(/金曜日です。.*Read/);
    await showOriginal("金曜日です。");
    await expectText(agent.log, "On Friday.");
    await expect(chat.transcript.locator(".entry:not(.mine, .event)"), "three from the bot, two from Mia").toHaveCount(
      5,
    );
  });

  await agent.button("End chat").click();
  await agent.submit("End chat");
  const summarized = { tags: ["may leave"], attributes: { "staff.model_summary": "Refund promised for Friday." } };
  await expect.poll(conversation, { timeout: 30_000 }).toMatchObject(summarized);
});
