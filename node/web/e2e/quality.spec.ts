import {
  checkScreen,
  expect,
  importHistory,
  type Page,
  type Schemas,
  type Staff,
  test,
  type Workspace,
} from "./support";
import { reportsPage } from "./support/reports";
import { controls, save, saveBar } from "./support/settings";

const SCORECARD = `
[[scorecard]]
name = "support"
title = "Support quality"
questions = [
  { text = "Was the problem solved?", scale = "yes_partly_no", weight = 3, guidance = "Choose Partly if the customer has to write again." },
  { text = "How clear and friendly were the replies?", scale = "five_point", weight = 2 },
  { text = "Was the order verified?", weight = 0, critical = true, allow_not_applicable = true },
]`;

const score = (page: Page) => page.getByRole("status", { name: "Score" });
const rows = (page: Page) => page.getByRole("main").locator("tbody tr");

/** Chooses an answer to each question in order. An empty label skips the question. */
async function answer(page: Page, ...labels: string[]) {
  for (const [index, label] of labels.entries()) {
    if (label) await page.getByRole("radiogroup").nth(index).getByText(label, { exact: true }).click();
  }
}

/** Returns three seconds of silence as a WAV file: 8 kHz, mono, 16 bits. */
function recording(): Blob {
  const samples = new Uint8Array(48_000);
  const words = (...values: number[]) => new Uint32Array(values);
  const format = words(16, 0x1_0001, 8000, 16_000, 0x10_0002);
  const parts = ["RIFF", words(36 + samples.length), "WAVEfmt ", format, "data", words(samples.length), samples];
  return new Blob(parts, { type: "application/octet-stream" });
}

async function queued(reviewer: Staff): Promise<string[]> {
  const { reviews } = await reviewer.get<Schemas["ReviewPage"]>("/v1/quality/reviews?status=queued");
  return reviews.map(({ conversation }) => conversation.id);
}

async function resolvedChat(workspace: Workspace, agent: Staff, name: string, audio?: Blob) {
  const chat = await workspace.chat(name, "My teapot arrived with a cracked lid. It is order 10482.");
  await agent.accept(chat.id);
  await agent.note(chat.id, "The order matches her account. The warehouse has two left.");
  await agent.send(chat.id, "I am sorry about that. I will send you a new one.");
  await chat.send("Thanks. Will it arrive by Saturday?");
  if (audio) await agent.post(`/v1/conversations/${chat.id}/files?name=call.wav`, audio);
  await agent.close(chat.id);
  return chat;
}

test("a supervisor creates a scorecard, reviews an agent's chats and finds the score in reports", async ({
  workspace,
  mia,
  sue,
  open,
}) => {
  await importHistory(workspace, [
    { name: "Paula Marsh", subject: "Brewing gyokuro", text: "How hot should the water be?", daysAgo: 2, rating: 5 },
    { name: "Nora Lind", subject: "Late parcel", text: "Where is my order?", agent: "Ken Sato", daysAgo: 1 },
  ]);
  await resolvedChat(workspace, mia, "Ann Lee", recording());
  const page = await open(sue, "/quality/scorecards");
  const { button, link, field } = controls(page);
  await link("New scorecard").click();
  await field("Name").fill("Chat quality");
  await button("Add question").click();
  await page.keyboard.type("Were the next steps explained?");
  await button("Move up").last().click();
  await answer(page, "Yes", "5", "No");
  await expect(score(page)).toContainText("83.3%");
  await field("Name").click();
  await checkScreen(page, "quality-scorecard");
  await save(page);

  await link("Conversations").click();
  await expect(rows(page)).toHaveCount(3);
  await button("Agent").click();
  await page.getByRole("option", { name: /Mia Berg/ }).click();
  await expect(rows(page)).toHaveCount(2);
  await checkScreen(page, "quality-conversations");
  await page.getByRole("link", { name: /Ann Lee/ }).click();
  await expect(page.getByRole("log", { name: "Messages" })).toContainText("The warehouse has two left.");
  await expect(page.locator("audio")).toHaveJSProperty("duration", 3);
  await answer(page, "Yes", "4");
  await button("Submit review").click();
  await expect(saveBar(page)).toContainText("2 questions need an answer.");
  await answer(page, "", "", "No", "N/A");
  await button("Add a comment").nth(2).click();
  await page.keyboard.type("She asked about Saturday and got no date.");
  await field("Feedback for the agent").fill("A quick fix. Always confirm the delivery date.");
  await expect(score(page)).toHaveText("Fail75%");
  await checkScreen(page, "quality-review");
  await button("Submit review").click();
  await expect(page.getByText("Sue Okafor submitted the review")).toBeVisible();
  await expect(score(page)).toHaveText("Fail75%");

  await link("Completed reviews").click();
  await link("Quality report").click();
  const report = reportsPage(page);
  expect(await report.values("Mia Berg")).toMatchObject({ "Quality score": "75%", CSAT: "100%", Reviewed: "1" });
  await checkScreen(page, "quality-report");
  await report.row("Mia Berg").getByText("75%").click();
  await report.sheet.getByRole("link", { name: /Ann Lee.*75%/ }).click();
  await expect(page.getByText("She asked about Saturday and got no date.")).toBeVisible();
});

test.describe("with a scorecard", () => {
  test.use({ tenantExtra: SCORECARD });

  test("a rule queues low ratings, and the agent acknowledges one review and disputes another", async ({
    workspace,
    mia,
    ken,
    sue,
    ada,
    open,
  }) => {
    const page = await open(sue, "/quality/sampling/new");
    const { button, link, field, option } = controls(page);
    await field("Name").fill("Low ratings");
    await button("Add condition").click();
    await option("CSAT rating").click();
    await page.getByRole("button", { name: /^Value/ }).click();
    await option("1").click();
    await page.keyboard.press("Escape");
    await page.getByLabel("Share of matches").fill("100");
    await checkScreen(page, "quality-sampling");
    await save(page);
    for (const [name, rating] of Object.entries({ "Cy Park": 5, "Ann Lee": 1, "Bo Chen": 1 })) {
      const chat = await resolvedChat(workspace, mia, name);
      await chat.person.post(`/v1/conversations/${chat.id}/rating`, { rating });
    }
    await expect.poll(() => queued(sue)).toHaveLength(2);
    await link("Review queue").click();
    await expect(rows(page)).toContainText(["Low ratings", "Low ratings"]);
    await checkScreen(page, "quality-queue");
    await rows(page).first().getByRole("link").click();
    await answer(page, "Yes", "5", "Yes");
    await button("Submit review").click();
    await link("Next in queue").click();
    await answer(page, "Yes", "4", "No");
    await field("Feedback for the agent").fill("Verify the order before you send a replacement.");
    await button("Submit review").click();
    await expect(button("Edit review")).toBeVisible();

    const own = await open(mia, "/quality");
    const respond = async (action: string, comment: string) => {
      await controls(own).button(action).click();
      await own.getByRole("dialog").getByRole("textbox").fill(comment);
      await own.getByRole("dialog").getByRole("button", { name: action }).click();
      await expect(own.getByRole("list", { name: "History" })).toContainText(comment);
    };
    await rows(own).first().getByRole("link").click();
    await respond("Acknowledge", "Thank you!");
    await controls(own).link("Back").click();
    await expect(rows(own)).toContainText(["Acknowledged", "Awaiting response"]);
    await checkScreen(own, "quality-mine");
    await rows(own).last().getByRole("link").click();
    await expect(score(own)).toHaveText("Critical failure0%");
    await expect(own.getByRole("log", { name: "Messages" })).toContainText("cracked lid");
    await checkScreen(own, "quality-own-review");
    await respond("Dispute", "I did verify the order. See my note.");
    const path = new URL(own.url()).pathname;
    await expect((await open(ken, path)).getByText("No review to show")).toBeVisible();

    const manager = await open(ada, "/quality/disputes");
    await rows(manager).getByRole("link").click();
    await controls(manager).button("Decide dispute").click();
    await answer(manager, "", "", "Yes");
    await controls(manager).field("Explain your decision").fill("You are right. The note shows it.");
    await controls(manager).button("Resolve dispute").click();
    await expect(manager.getByText("Score changed from 0% to 90%")).toBeVisible();
    await own.reload();
    await expect(score(own)).toHaveText("Pass90%");
    await expect(controls(own).button("Dispute")).toHaveCount(0);
    await checkScreen(own, "quality-resolved");
  });

  test("two reviewers score blindly and then compare their answers", async ({ workspace, mia, sue, ada, open }) => {
    const chat = await resolvedChat(workspace, mia, "Ann Lee");
    const page = await open(sue, chat.path);
    const { button, field } = controls(page);
    await button("More actions").first().click();
    await page.getByRole("menuitem", { name: "Review quality" }).click();
    await button("Calibrate").click();
    await button("Reviewers").click();
    await expect(page.getByRole("listbox").getByRole("option")).toHaveCount(2);
    await page.getByRole("option", { name: "Ada Novak" }).click();
    await page.keyboard.press("Escape");
    await button("Start calibration").click();
    await field("Comment").fill("The last question went unanswered.");
    await answer(page, "Partly", "4", "Yes");
    await button("Submit answers").click();
    await expect(page.getByText("Waiting for Ada Novak.")).toBeVisible();

    const other = await open(ada, "/quality/calibrations");
    await rows(other).filter({ hasText: "Your turn" }).getByRole("link").click();
    await answer(other, "Yes", "4", "Yes");
    await expect(other.getByText("went unanswered")).toHaveCount(0);
    await checkScreen(other, "quality-blind");
    await controls(other).button("Submit answers").click();
    for (const viewer of [other, page]) {
      await expect(rows(viewer)).toContainText(["PartlyYes0%", "4/54/5100%", "YesYes100%", /60%.*unanswered.*90%/]);
    }
    await expect(controls(page).group("Agreement")).toContainText("67%");
    await checkScreen(page, "quality-comparison");
  });

  test("the second of two simultaneous reviews is refused", async ({ workspace, mia, sue, ada, open }) => {
    const path = `/quality/conversations/${(await resolvedChat(workspace, mia, "Ann Lee")).id}`;
    const [first, second] = [await open(sue, path), await open(ada, path)];
    await answer(second, "No", "1", "Yes");
    await answer(first, "Yes", "5", "Yes");
    await controls(first).button("Submit review").click();
    await expect(saveBar(first)).toHaveCount(0);
    await controls(second).button("Submit review").click();
    await expect(saveBar(second).getByRole("alert")).toBeVisible();
    await saveBar(second).getByRole("button").click();
    await expect(score(second)).toHaveText("Pass100%");
  });
});

test.describe("in a cluster", () => {
  const rule = '[[sampling_rule]]\nname = "all"\ntitle = "All"\nscorecard = "support"\npercent = 100';
  test.use({ nodes: 3, tenantExtra: `${SCORECARD}\n${rule}` });

  test("sampling loses and repeats nothing when the leader is killed", async ({ workspace, mia, sue }) => {
    const removed = await resolvedChat(workspace, mia, "Ann Lee");
    await expect.poll(() => queued(sue)).toEqual([removed.id]);
    await sue.delete(`/v1/quality/reviews/${removed.id}`);
    const leader = await workspace.leader();
    const before = await resolvedChat(workspace, mia, "Bo Chen");
    await leader.kill();
    const after = await resolvedChat(workspace, mia, "Cy Park");
    await expect.poll(() => queued(sue)).toEqual([after.id, before.id]);
  });
});
