// What a visitor types must not break the inbox, run in it, or pass as verified.

import { Api, checkScreen, expect, Person, type Schemas, type Staff, test, type Workspace } from "../support";
import { CustomerChat, RICH, shopPage } from "../support/chat";
import { agentInbox } from "../support/inbox";

async function anonymousVisitor(workspace: Workspace) {
  const { token } = await new Api(() => workspace.url, "").post<{ token: string }>(`/v1/widgets/${workspace.id}/shop`);
  return new Person(() => workspace.url, token, "visitor");
}

/** Starts a chat that `agent` accepts, and returns its ID. */
async function startChat(customer: Person, agent: Staff, text: string, attributes = {}) {
  await customer.post("/v1/conversations", { message: { text }, attributes });
  return agent.accept();
}

/** Sends a rich message, which the server may reject as invalid. */
function tryRich(customer: Person, id: string, content: object) {
  return customer.send(id, JSON.stringify(content), RICH).catch(({ status }) => expect([400, 422]).toContain(status));
}

/** Uses an API key to redact the message that contains `text`: all of it, or only `substrings`. */
async function redact(workspace: Workspace, id: string, text: string, substrings?: string[]) {
  const request: Schemas["CreateApiKeyRequest"] = { name: text, scopes: ["data:erase", "conversations:read"] };
  const { secret } = await workspace.admin.post<{ secret: string }>("/api-keys", request);
  const eraser = new Person(() => workspace.url, secret, "eraser");
  const entry = (await eraser.entries(id)).find(({ content }) => JSON.stringify(content).includes(text));
  await eraser.post(`/v1/conversations/${id}/entries/${entry?.seq}/redact`, { substrings });
}

test("a malformed rich message breaks neither its chat nor others", async ({ workspace, mia, open }) => {
  const [hana, attacker] = [workspace.customer("hana"), await anonymousVisitor(workspace)];
  const good = await startChat(hana, mia, "first question");
  const bad = await startChat(attacker, mia, "hello");
  const inbox = agentInbox(await open(mia, `/conversations/${good}`));
  const shapes = [{ cards: [null] }, { cards: "x" }, { choices: [null] }, { form: [null] }, { text: {} }];
  for (const [index, shape] of shapes.entries()) {
    await tryRich(attacker, bad, { text: "hi", ...shape });
    await hana.send(good, `question ${index}`);
    await expect(inbox.log).toContainText(`question ${index}`);
  }
  await attacker.send(bad, "still here");
  await inbox.page.reload();
  await expect(inbox.rows).toHaveCount(2);
  await inbox.select("still here");
  await expect(inbox.log).toContainText(/hello.*still here/);
});

test("a visitor cannot block replies by imitating a provider's deadline", async ({ workspace, mia, open }) => {
  const visitor = await anonymousVisitor(workspace);
  const id = await startChat(visitor, mia, "with a deadline", { answer_until_ms: 1 });
  await agentInbox(await open(mia, `/conversations/${id}`)).send("I can reply.");
  await expect.poll(() => visitor.messages(id)).toContain("I can reply.");
});

test("a typed attribute looks different from a signed one", async ({ workspace, mia, open }) => {
  const attributes = { verified: "yes", plan: "gold" };
  await startChat(workspace.customer("c1", { attributes }), mia, "signed");
  await startChat(workspace.customer("c2"), mia, "typed", attributes);
  const inbox = agentInbox(await open(mia));
  for (const [text, badge] of Object.entries({ signed: "Verified", typed: "Unverified" })) {
    await inbox.select(text);
    for (const value of Object.values(attributes)) {
      const row = inbox.panel.getByRole("definition").filter({ hasText: new RegExp(`^${value}`) });
      await expect.poll(() => row.ariaSnapshot()).toContain(badge);
    }
  }
});

test("markup is shown as text, and a javascript: URL never becomes a link", async ({ workspace, mia, open }) => {
  const [markup, script] = ["<img src=x id=planted>", "javascript:void(0)"];
  const attacker = await anonymousVisitor(workspace);
  const id = await startChat(attacker, mia, markup, { name: markup, page: script, [markup]: markup });
  await attacker.post(`/v1/conversations/${id}/files?name=${encodeURIComponent(markup)}`);
  await tryRich(attacker, id, { text: "links", cards: [{ title: markup, link: script, image: script }] });
  await tryRich(attacker, id, { text: markup, cards: [{ title: markup }] });
  await attacker.send(id, `${markup} [link](${script}) ![image](${script}) <${script}>`, "text/markdown");
  await attacker.send(id, "by chat");
  const replyTo = { name: markup, address: "ken@example.org" };
  await workspace.deliverEmail({ subject: markup, replyTo, text: `by email ${markup}` });

  const inbox = agentInbox(await open(mia));
  for (const text of ["by chat", "by email"]) {
    await inbox.select(text);
    await expect(inbox.log).toContainText(text);
    await expect(inbox.log).toContainText(markup);
    await expect(inbox.panel).toContainText("Why this routing?");
    await expect(inbox.page.locator('#planted, [href^="javascript:"], [src^="javascript:"]')).toHaveCount(0);
  }
  const policy = (await fetch(`${workspace.url}/inbox/mine`)).headers.get("content-security-policy");
  expect(policy).toContain("script-src 'self';");
  expect(policy).toContain("frame-ancestors 'none'");
});

test("redacted text leaves open pages and their storage for good", async ({ workspace, mia, page, open, serve }) => {
  const chat = await CustomerChat.visit(page, await serve(() => shopPage(workspace)));
  await chat.launcher.click();
  await chat.start("My password is hunter2, can you check?");
  const id = await mia.accept();
  const inbox = agentInbox(await open(mia, `/conversations/${id}`));
  await chat.send("The PIN is swordfish");
  await expect(inbox.log).toContainText("swordfish");
  await expect(inbox.rows).toContainText("swordfish");
  const expectGone = async (secret: RegExp, remainder: string | RegExp) => {
    for (const transcript of [chat.transcript, inbox.log]) {
      await expect(transcript).toContainText(remainder);
      const everything = () =>
        transcript.evaluate((element) => {
          const html = [...(element.getRootNode() as ParentNode).children].map((child) => child.outerHTML);
          return JSON.stringify([html, sessionStorage, localStorage]);
        });
      await expect.poll(async () => secret.exec(await everything())?.[0]).toBeUndefined();
    }
  };

  await redact(workspace, id, "swordfish");
  await expectGone(/swordfish/, /\[redacted]|Message deleted/);
  await redact(workspace, id, "hunter2", ["hunter2"]);
  await expectGone(/hunter2/, "My password is [redacted], can you check?");
  await Promise.all([page.reload(), inbox.page.reload()]);
  await expectGone(/swordfish|hunter2/, "My password is [redacted], can you check?");
});

test("badges and redacted messages are legible", async ({ workspace, mia, open }) => {
  const hana = workspace.customer("hana", { attributes: { plan: "gold", email: "hana@example.org" } });
  const typed = { order: "A-1042", page: "https://shop.example.org/account/orders" };
  const id = await startChat(hana, mia, "I cannot sign in. My password is hunter2.", typed);
  await hana.send(id, "The PIN is swordfish");
  await redact(workspace, id, "hunter2", ["hunter2"]);
  await redact(workspace, id, "swordfish");
  const inbox = agentInbox(await open(mia, `/conversations/${id}`));
  await expect(inbox.log).toContainText("My password is [redacted].");
  await expect(inbox.page.locator("body")).not.toContainText(/hunter2|swordfish/);
  for (const badge of ["Verified", "Unverified"]) await expect.poll(() => inbox.panel.ariaSnapshot()).toContain(badge);
  await checkScreen(inbox.page, "badges");
});
