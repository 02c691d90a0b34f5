// Tests that what a visitor types cannot break the agent workspace, run in it, or pass as verified, and how
// challenges, redaction, blocks and rate limits look in a browser. The other security cases are in
// `chaos-tests/counterparts/security`. `--case NAME` runs a single case.

import assert from "node:assert/strict";
import { createServer } from "node:http";
import { connect } from "node:net";
import { text as bodyOf } from "node:stream/consumers";
import { parseArgs } from "node:util";
import { freePorts } from "./cluster.mjs";
import { IN_WIDGET, options, play, rest, shot, soon } from "./scene.mjs";

const RICH = "application/vnd.kaiwa.rich+json";
const mailbox = (name) => `${name}@shop.example.org`;
const [BLOCKED, LIMITED] = ["This chat is not available", "Too many requests"];

/** Each case has its own tenant, with an agent of the same name. */
const tenant = (name, site) => `
  [tenant]
  name = "${name}"
  [[queue]]
  name = "support"
  [[agent]]
  name = "sue"
  role = "supervisor"
  [[agent]]
  name = "${name}"
  queues = ["support"]
  channels = { web_chat = { concurrent_max = 9 }, email = { concurrent_max = 9 } }
  [[widget]]
  name = "site"
  origins = ["${site}"]
  [[widget]]
  name = "guarded"
  origins = ["${site}"]
  challenge = true
  [[channel]]
  name = "mail"
  channel = "email"
  email = { address = "${mailbox(name)}", name = "The shop", smtp = "smtp://mail.example.org:25" }
`;

/** Serves a page that embeds the widget `/TENANT/NAME` and records its token requests. Returns the site's origin. */
async function startSite(scene) {
  const server = createServer(({ url }, response) => response.writeHead(200, { "content-type": "text/html" }).end(`<!doctype html>
    <html lang="en"><meta name="viewport" content="width=device-width"><title>Shop</title><h1>Shop</h1>
    <script>
      const [posted, send] = [[], fetch];
      fetch = (url, init) => (init?.method === "POST" && posted.push(JSON.parse(init.body)), send(url, init));
    </script>
    <script async src="${scene.cluster.api}/widget.js" data-widget="${encodeURI(url.slice(1))}"></script>`));
  scene.after(() => server.close().closeAllConnections());
  await new Promise((done) => server.listen(0, "127.0.0.1", done));
  return `http://127.0.0.1:${server.address().port}`;
}

async function reload(tab) {
  await tab.run("window.isStale = true; location.reload()");
  await tab.has("the page has reloaded", "!window.isStale");
}

/** Repeats `request` until it is rate limited. */
async function exhaust(request) {
  for (let count = 0; count < 100; count++) if ((await request()).code === "rate_limited") return;
  assert.fail("the requests were never rate limited");
}

/** Returns the actions that the cases use, for the agent `name`. */
function actions(scene, name, site) {
  const { api, admin, port } = scene.cluster;
  const [agent, supervisor] = [scene.token("agent", name), scene.token("supervisor", "sue")];
  const conversations = `${api}/v1/conversations`;
  const administration = `${admin.url}/v1/admin/tenants/${scene.tenant}`;
  return {
    /** Requests a token as a page of the site would. Returns the response body, even if it is an error. */
    async requestToken(widget, body = {}) {
      const headers = { origin: site, "content-type": "application/json" };
      return (await fetch(`${api}/v1/widgets/${scene.tenant}/${widget}`, { method: "POST", headers, body: JSON.stringify(body) })).json();
    },
    block: (entry) => rest(`${administration}/resources/blocklist/${Object.keys(entry)}`, admin.key, entry, "PUT"),
    /** Redacts the message that contains `text`: only `substrings` of it, if they are given. */
    async redact(chat, text, substrings) {
      const { secret: key } = await rest(`${administration}/api-keys`, admin.key, { name: `eraser-${Date.now()}`, scopes: ["data:erase", "conversations:read"] });
      const { entries } = await rest(`${conversations}/${chat}/entries`, key);
      const { seq } = entries.find(({ content }) => content.body?.text.includes(text));
      await rest(`${conversations}/${chat}/entries/${seq}/redact`, key, { substrings });
    },
    /** Opens the site, and the widget on it. */
    async widget(widgetName = "site") {
      const tab = await scene.open(`${site}/${scene.tenant}/${widgetName}`, IN_WIDGET);
      await tab.hits("#bubble");
      const token = () => tab.run(`JSON.parse(localStorage.getItem("kaiwa:${scene.tenant}/${widgetName}")).token`);
      const submit = (text) => tab.fills("#start-text", text).then(() => tab.hits("#start-form .primary"));
      /** Starts a chat and returns its ID. */
      async function start(text) {
        await submit(text);
        await tab.sees(text, "#entries");
        return (await soon("the chat is listed", async () => (await rest(conversations, supervisor)).conversations[0])).found.conversation;
      }
      return Object.assign(tab, { token, submit, start });
    },
    visitor: async () => (await rest(`${api}/v1/widgets/${scene.tenant}/site`, "", {})).token,
    start: async (token, text, attributes = {}) => (await rest(conversations, token, { message: { text }, attributes })).receipt.conversation,
    say: (chat, token, text) => rest(`${conversations}/${chat}/messages`, token, { body: { text } }),
    /** Sends a rich message, which the server may reject. */
    tryRich: (chat, token, content) => rest(`${conversations}/${chat}/messages`, token, { body: { text: JSON.stringify(content), media_type: RICH } })
      .catch((error) => assert.match(error.message, /"status":4(00|22)/)),
    upload: (chat, token, fileName) => rest(`${conversations}/${chat}/files?name=${encodeURIComponent(fileName)}`, token, {}),
    /** Delivers an email over LMTP and returns the ID of its conversation. */
    async email(headers, text) {
      const lines = ["LHLO mx.example.org", "MAIL FROM:<hana@example.org>", `RCPT TO:<${mailbox(name)}>`, "DATA", `To: ${mailbox(name)}`, ...headers, "", text, ".", "QUIT", ""];
      return (await soon("the email is accepted", async () => {
        const lmtp = connect(port + 3, "127.0.0.1");
        lmtp.write(lines.join("\r\n"));
        await bodyOf(lmtp).catch(() => {});
        return (await rest(conversations, supervisor)).conversations.find(({ channel }) => channel === "email")?.conversation;
      })).found;
    },
    /** Assigns the conversations to the agent, and opens the agent's workspace. */
    async workspace(...chats) {
      const { agents } = await rest(`${administration}/agents`, admin.key);
      const { id } = agents.find(({ settings }) => settings.name === name);
      await rest(`${api}/v1/me/sign-in`, agent, { presence: { state: "away", reason: "test" } });
      for (const chat of chats) await rest(`${conversations}/${chat}/assign`, supervisor, { agent: id });
      const tab = await scene.open(`${api}/workspace#token=${agent}`);
      const listsAll = () => tab.has("all conversations are listed", `document.querySelectorAll("#list li").length === ${chats.length}`);
      await listsAll();
      return Object.assign(tab, { listsAll });
    },
  };
}

const CASES = {
  /** A visitor's rich message with the wrong shape is rejected or shown as text, and the agent's other chats continue. */
  async workspace_survives_a_malformed_rich_message(scene, { visitor, start, say, tryRich, workspace }) {
    const [hana, attacker] = [scene.token("customer", "hana"), await visitor()];
    const [good, bad] = [await start(hana, "first question"), await start(attacker, "hello")];
    const tab = await workspace(good, bad);
    await tab.hits("#list li", "hana");
    const shapes = [{ cards: [null] }, { cards: "x" }, { choices: [null] }, { form: [null] }, { text: {} }];
    for (const [number, shape] of shapes.entries()) {
      await tryRich(bad, attacker, { text: "hi", ...shape });
      await say(good, hana, `question ${number}`);
      await tab.sees(`question ${number}`, "body");
    }
    await say(bad, attacker, "still here");
    await reload(tab);
    await tab.listsAll();
    await tab.hits("#list li", "still here");
    await tab.sees("hello", "body");
  },

  /** A visitor cannot imitate a messaging provider's reply deadline to take the agent's Send button away. */
  async workspace_ignores_a_typed_reply_deadline(scene, { visitor, start, workspace }) {
    const tab = await workspace(await start(await visitor(), "with a deadline", { answer_until_ms: 1 }));
    await tab.hits("#list li", "with a deadline");
    await tab.sees("with a deadline", ".entries");
    await tab.has("the agent can reply", `!document.getElementById("send").hidden`);
  },

  /** An attribute that a customer typed looks different from the same one in a signed token. */
  async workspace_tells_signed_from_typed_attributes(scene, { start, workspace }) {
    const attributes = { verified: "yes", plan: "gold" };
    const signed = await start(scene.token("customer", "c1", { attributes }), "from the signed one");
    const tab = await workspace(signed, await start(scene.token("customer", "c2"), "from the typed one", attributes));
    const rows = [];
    for (const [customer, text] of [["c1", "from the signed one"], ["c2", "from the typed one"]]) {
      await tab.hits("#list li", text);
      await tab.has(`the details of ${customer}`, `[...document.querySelectorAll("h2 + p.quiet")].some((one) => one.innerText === "${customer}")`);
      const row = (name) => `[...document.querySelectorAll("dt")].find((one) => one.textContent === "${name}")?.nextSibling.textContent`;
      rows.push((await soon("the attributes are shown", () => tab.run(`${row("plan")} && [${row("verified")}, ${row("plan")}]`))).found);
    }
    assert.deepEqual(rows, [["yesVerified", "goldVerified"], ["yesUnverified", "goldUnverified"]]);
  },

  /** Markup in names, messages, file names and email is shown as text, and a `javascript:` URL never becomes a link. */
  async workspace_shows_markup_as_text(scene, { visitor, start, say, tryRich, upload, email, workspace }) {
    const [markup, script, attacker] = ["<img src=x id=planted>", "javascript:void(0)", await visitor()];
    const chat = await start(attacker, markup, { name: markup, page: script, [markup]: markup });
    await upload(chat, attacker, markup);
    await tryRich(chat, attacker, { text: "links", cards: [{ title: markup, link: script, image: script }] });
    await tryRich(chat, attacker, { text: markup, cards: [{ title: markup }] });
    await say(chat, attacker, "by chat");
    const headers = ["From: hana@example.org", `Reply-To: "${markup}" <ken@example.org>`, `Subject: ${markup}`, "Message-ID: <1@example.org>"];
    const tab = await workspace(chat, await email(headers, `by email ${markup}`));
    for (const [text, isChat] of [["by chat", true], ["by email", false]]) {
      await tab.click(`[...document.querySelectorAll("#list li")].find((one) => one.textContent.includes("by chat") === ${isChat})`);
      await tab.sees(text, ".entries");
      await tab.sees(markup, ".entries");
      assert.equal(await tab.run(`document.querySelectorAll('#planted, [href^="javascript:"], [src^="javascript:"]').length`), 0);
    }
    const policy = (await fetch(`${scene.cluster.api}/workspace`)).headers.get("content-security-policy");
    assert.ok(policy.includes("script-src 'self';") && policy.includes("frame-ancestors 'none'"), policy);
  },

  /** The widget solves the challenge on another origin. A missing or used solution gets no token. */
  async widget_solves_the_challenge(scene, { widget, requestToken }) {
    const tab = await widget("guarded");
    await tab.start("I am not a robot");
    const { challenge } = await tab.run("posted.find((body) => body.challenge)");
    assert.equal((await requestToken("guarded")).code, "challenge_required");
    assert.equal((await requestToken("guarded", { challenge })).code, "challenge_failed");
    assert.ok((await requestToken("guarded", { token: await tab.token() })).token, "a returning visitor is not challenged");
  },

  /** Redacted text leaves the open pages and their storage, and a reload does not bring it back. */
  async redacted_message_disappears(scene, { widget, workspace, redact }) {
    const shop = await widget();
    const chat = await shop.start("My password is hunter2, can you check?");
    const desk = await workspace(chat);
    await desk.hits("#list li");
    await shop.writes("The PIN is swordfish");
    await desk.sees("swordfish", ".entries");
    const isGone = async (text, remains) => {
      for (const [tab, root] of [[shop, IN_WIDGET], [desk, "document.body"]]) {
        await tab.front();
        await tab.sees(remains, ".entries");
        await tab.has(`"${text}" is gone`, `!(${root}.innerHTML + JSON.stringify([sessionStorage, localStorage])).includes("${text}")`);
      }
    };
    await redact(chat, "swordfish");
    await isGone("swordfish", "[redacted]");
    await redact(chat, "hunter2", ["hunter2"]);
    await isGone("hunter2", "My password is [redacted], can you check?");
    for (const tab of [shop, desk]) await reload(tab);
    await shop.hits("#bubble");
    await desk.hits("#list li");
    for (const text of ["swordfish", "hunter2"]) await isGone(text, "My password is [redacted], can you check?");
  },

  /** Badges and redacted messages are legible in every color scheme and at every size. */
  async workspace_shows_badges_and_redactions(scene, { start, say, workspace, redact }) {
    const hana = scene.token("customer", "hana", { attributes: { plan: "gold", email: "hana@example.org" } });
    const chat = await start(hana, "I cannot sign in. My password is hunter2.", { order: "A-1042", page: "https://shop.example.org/account/orders" });
    await say(chat, hana, "The PIN is swordfish");
    const tab = await workspace(chat);
    await tab.hits("#list li");
    await redact(chat, "hunter2", ["hunter2"]);
    await redact(chat, "swordfish");
    await tab.has("the messages are redacted", `!/hunter2|swordfish/.test(document.body.innerText)`);
    await tab.has("both badges are shown", `${tab.$(".is-verified")} && ${tab.$(".is-unverified")}`);
    await tab.look(shot("badges"));
  },

  /** A blocked visitor is told so, and the widget does not evade the block by taking a new identity. */
  async widget_explains_a_block(scene, { widget, block, requestToken }) {
    const tab = await widget();
    await tab.start("hello");
    const token = await tab.token();
    await block({ contact: JSON.parse(Buffer.from(token.split(".")[1], "base64url")).sub });
    await soon("the block applies", async () => (await requestToken("site", { token })).code === "blocked");
    await tab.writes("anyone there?");
    await tab.sees(BLOCKED, "#panel");
    await reload(tab);
    await tab.hits("#bubble");
    await tab.sees(BLOCKED, "#banner");
    assert.equal(await tab.token(), token);

    await block({ network: "127.0.0.1" });
    await soon("the block applies", async () => (await requestToken("site")).code === "blocked");
    const newcomer = await widget("guarded");
    await newcomer.sees(BLOCKED, "#panel");
    await newcomer.look(shot("widget-blocked"));
  },

  /** A visitor who has to wait for a conversation or a token is told why. */
  async widget_explains_a_rate_limit(scene, { widget, requestToken }) {
    const tab = await widget();
    await tab.start("hello");
    await tab.hits("#end");
    await tab.hits("#again");
    await tab.submit("one more");
    await tab.sees(LIMITED, "#banner");
    await tab.look(shot("widget-limited"));

    await exhaust(() => requestToken("site"));
    await (await widget("guarded")).sees(LIMITED, "#panel");
  },
};

const { values: { case: selected = Object.keys(CASES) } } = parseArgs({ strict: false, options: { case: { type: "string", multiple: true } } });
for (const name of selected) assert.ok(name in CASES, `unknown case: ${name}`);

await play("security", async (scene) => {
  const { cluster } = scene;
  cluster.port = await freePorts();
  await cluster.startAlone(options.kaiwa, scene.folder, {
    KAIWA_NODE__LMTP_LISTEN: `127.0.0.1:${cluster.port + 3}`,
    // No limits per address, because all cases share one.
    KAIWA_ABUSE__CONVERSATIONS_PER_HOUR: "[1, 0, 0]",
    KAIWA_ABUSE__TOKENS_PER_HOUR: "[0, 0, 5]",
  });
  const site = await startSite(scene);
  for (const name of selected) {
    scene.load(tenant(name, site));
    await CASES[name](scene, actions(scene, name, site)).then(() => console.log(`ok    ${name}`), (error) => {
      console.log(`FAIL  ${name}\n${error.stack}`);
      process.exitCode = 1;
    });
  }
}, { demo: false, flags: ["--lang=en-US"] });
