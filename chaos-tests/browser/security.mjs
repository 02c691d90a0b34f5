// Tests that what a visitor types cannot break the agent workspace, run in it, or pass as verified. The other security
// cases are in `chaos-tests/counterparts/security`. `--case NAME` runs a single case.

import assert from "node:assert/strict";
import { connect } from "node:net";
import { text as bodyOf } from "node:stream/consumers";
import { parseArgs } from "node:util";
import { freePorts } from "./cluster.mjs";
import { options, play, rest, soon } from "./scene.mjs";

const RICH = "application/vnd.kaiwa.rich+json";
const MAILBOX = "support@shop.example.org";

/** Each case has its own agent. */
const tenant = (agents) => `
  [tenant]
  name = "Shop"
  [[queue]]
  name = "support"
  [[agent]]
  name = "sue"
  role = "supervisor"
  ${agents.map((name) => `[[agent]]\nname = "${name}"\nqueues = ["support"]\nchannels = { web_chat = { concurrent_max = 9 }, email = { concurrent_max = 9 } }`).join("\n")}
  [[widget]]
  name = "site"
  origins = ["https://shop.example.org"]
  [[channel]]
  name = "mail"
  channel = "email"
  email = { address = "${MAILBOX}", name = "The shop", smtp = "smtp://mail.example.org:25" }
`;

/** Returns the actions that the cases use, for the agent `name`. */
function actions(scene, name) {
  const { api, admin, port } = scene.cluster;
  const [agent, supervisor] = [scene.token("agent", name), scene.token("supervisor", "sue")];
  const conversations = `${api}/v1/conversations`;
  return {
    visitor: async () => (await rest(`${api}/v1/widgets/${scene.tenant}/site`, "", {})).token,
    start: async (token, text, attributes = {}) => (await rest(conversations, token, { message: { text }, attributes })).receipt.conversation,
    say: (chat, token, text) => rest(`${conversations}/${chat}/messages`, token, { body: { text } }),
    /** Sends a rich message, which the server may reject. */
    tryRich: (chat, token, content) => rest(`${conversations}/${chat}/messages`, token, { body: { text: JSON.stringify(content), media_type: RICH } })
      .catch((error) => assert.match(error.message, /"status":4(00|22)/)),
    upload: (chat, token, fileName) => rest(`${conversations}/${chat}/files?name=${encodeURIComponent(fileName)}`, token, {}),
    /** Delivers an email over LMTP and returns the ID of its conversation. */
    async email(headers, text) {
      const lines = ["LHLO mx.example.org", "MAIL FROM:<hana@example.org>", `RCPT TO:<${MAILBOX}>`, "DATA", `To: ${MAILBOX}`, ...headers, "", text, ".", "QUIT", ""];
      return (await soon("the email is accepted", async () => {
        const lmtp = connect(port + 3, "127.0.0.1");
        lmtp.write(lines.join("\r\n"));
        await bodyOf(lmtp).catch(() => {});
        return (await rest(conversations, supervisor)).conversations.find(({ channel }) => channel === "email")?.conversation;
      })).found;
    },
    /** Assigns the conversations to the agent, and opens the agent's workspace. */
    async workspace(...chats) {
      const { agents } = await rest(`${admin.url}/v1/admin/tenants/${scene.tenant}/agents`, admin.key);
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
    await tab.run("window.isStale = true; location.reload()");
    await tab.has("the page has reloaded", "!window.isStale");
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
};

const { values: { case: selected = Object.keys(CASES) } } = parseArgs({ strict: false, options: { case: { type: "string", multiple: true } } });
for (const name of selected) assert.ok(name in CASES, `unknown case: ${name}`);

await play("security", async (scene) => {
  const { cluster } = scene;
  cluster.port = await freePorts();
  await cluster.startAlone(options.kaiwa, scene.folder, { KAIWA_NODE__LMTP_LISTEN: `127.0.0.1:${cluster.port + 3}` });
  scene.load(tenant(selected));
  for (const name of selected) {
    await CASES[name](scene, actions(scene, name)).then(() => console.log(`ok    ${name}`), (error) => {
      console.log(`FAIL  ${name}\n${error.stack}`);
      process.exitCode = 1;
    });
  }
}, { demo: false, flags: ["--lang=en-US"] });
