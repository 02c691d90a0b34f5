// What kinds of resources have beyond a list and a form; a kind that is not named here has those all the same.
//
//   title, doc          of its page
//   first               the fields that are seen at once
//   naming              fields that name another resource, and its kind
//   fresh()             what a new one says
//   columns()           more of them in its list
//   beside(name, view)  an element beside the form; its `show(resource)`, if it has one, is called with each change. A new one has no name yet.
//                       Its event `edit` puts `detail` into the form.
//   above()             an element above its list and its form
//   below()             an element below its list

import { call, can, get, isOperator, of, publicAddress, randomBytes, session } from "/web/office/api.js";
import { BOT_KINDS } from "/web/office/bots.js";
import { button, buttons, copyable, panel, plain, quiet, table, tabs, tiles, when } from "/web/office/look.js";
import { label, language, t } from "/web/office/words.js";
import { element, make } from "/web/parts.js";
import { surveyForm } from "/web/survey.js";
import { build } from "/web/talk.js";
import { inkOn } from "/web/widget.js";
import { own, words } from "/web/words.js";

const widgetId = (name) => `${session.tenant}/${encodeURIComponent(name)}`;
export const widgetTag = (address, name) => copyable(`<script async src="${address}/widget.js" data-widget="${widgetId(name)}"></script>`);
export const widgetTrial = (address, name) => make("a", { href: `${address}/try#${widgetId(name)}`, target: "_blank", rel: "noopener" }, t("Chat as a customer"));

/** In either language; `draw(resource, language)` gives an element. */
function preview(draw, ...below) {
  const [made, place] = [panel(t("Preview")), make("div", { className: "stack" })];
  let code = language;
  made.show = (said) => place.replaceChildren(tabs(t("Preview"), [["en", "English"], ["ja", "日本語"]], code, (other) => {
    code = other;
    made.show(said);
  }), Object.assign(draw(said, code), { lang: code }));
  made.append(place, ...below);
  return made;
}

/** Of the widget's own elements and style sheets. */
async function widgetPreview(name) {
  const sheet = async (path) => new CSSStyleSheet().replace(await (await fetch(path)).text());
  const [address, ...sheets] = await Promise.all([publicAddress(), sheet("/web/kaiwa.css"), sheet("/web/widget.css")]);
  sheets.push(await new CSSStyleSheet().replace(`:host { position: absolute; z-index: 0; width: min(24rem, 100% - 2rem); }
    #panel { position: absolute; inset: auto 0 4.25rem; width: auto; height: 27rem; }`));
  const draw = ({ title, greeting, fields = [], color, position = "end" }, code) => {
    const say = words([code]);
    const chat = build(say, { title: own(title, code, say.chat), greeting: own(greeting, code, say.greeting), fields });
    chat.querySelector("#begin").hidden = false;
    chat.onsubmit = (event) => event.preventDefault();
    const host = make("div", { id: "preview", "data-side": position });
    if (/^#[0-9a-f]{6}$/i.test(color)) {
      host.style.setProperty("--accent", color);
      host.style.setProperty("--accent-ink", inkOn(color));
    }
    const root = Object.assign(host.attachShadow({ mode: "open" }), { adoptedStyleSheets: sheets });
    root.append(make("div", { id: "panel" }, chat), make("div", { id: "bubble" }, element("span", "sign")));
    return make("div", { className: "site" }, host);
  };
  if (!name) return preview(draw);
  const { resource: { origins } } = await get(`/resources/widget/${encodeURIComponent(name)}`, {}, { quiet: true });
  const mayBeTried = origins.includes("*") || origins.includes(address);
  return preview(draw, quiet(t("Put this tag on your pages:")), widgetTag(address, name), mayBeTried ? widgetTrial(address, name) : "");
}

// ---- what sends: `webhooks`, `streams` and `channels`

const EVENTS_AT_ONCE = 200;
const isTrouble = ({ state }) => ["failing", "stopped", "dead_lettered", "no_agents"].includes(state) && "late";

const stateColumn = (what) => async () => {
  const all = (await get(`/${what}`))[what];
  const its = ({ name }) => all.find((one) => one.name === name) ?? { state: "" };
  return [{ name: "state", text: (row) => label(its(row).state), mark: (row) => isTrouble(its(row)) }];
};

async function deliveries(path, read) {
  const [incarnation, number] = read.split("-");
  const rows = table([{ name: "time", text: ({ time }) => when(time) }, plain("type"), { name: "state", text: ({ state }) => label(state), mark: isTrouble }, plain("answer")], []);
  const found = [];
  let until = Number(number) + EVENTS_AT_ONCE / 2;
  const earlier = button(t("Earlier"), () => look());
  async function look() {
    const after = Math.max(0, until - EVENTS_AT_ONCE);
    const page = (more) => get(`${path}/deliveries`, { limit: EVENTS_AT_ONCE, ...more });
    earlier.hidden = !after;
    const { deliveries: some } = await page({ after: `${incarnation}-${after}` }).catch((error) => {
      earlier.hidden = true;
      return error.code === "cursor_expired" ? page() : Promise.reject(error);
    });
    found.push(...some.filter(({ event }) => found.every((known) => known.event !== event)).reverse());
    rows.show(found);
    until = after;
  }
  await look();
  return [rows, buttons(earlier)];
}

const sending = (what) => async (name) => {
  const made = Object.assign(panel(t("Deliveries")), { id: "deliveries" });
  const path = `/${what}/${encodeURIComponent(name)}`;
  const look = async () => {
    const now = name && (await get(`/${what}`))[what].find((one) => one.name === name);
    if (!now) return made.replaceChildren(made.firstChild, quiet(t("Nothing yet.")));
    const again = button(t("Send again"), () => call("POST", of(`${path}/replay`), {}).then(look));
    return made.replaceChildren(made.firstChild,
      buttons(element("strong", isTrouble(now) || "", [label(now.state), now.answer].filter(Boolean).join(": ")), button(t("Refresh"), look), (now.dead_lettered || now.state === "stopped") && can("settings:write") ? again : ""),
      ...(now.warnings ?? []).map(({ message }) => element("p", "banner", message.replaceAll("`", ""))),
      tiles(["lag", "dead_lettered", "dropped"], now), ...(what === "webhooks" ? await deliveries(path, now.read) : []));
  };
  await look();
  return made;
};

/** Returns a link to the email settings. They are part of the application, which the admin listener does not serve. */
export async function emailSettings() {
  const href = `${isOperator ? await publicAddress() : ""}/settings/email`;
  return panel(t("Mailboxes"), make("a", { href, target: "_blank", rel: "noopener" }, t("Connect and manage mailboxes in Settings > Email")));
}

export const KINDS = {
  widget: {
    title: t("Widgets"),
    doc: "administrators/widget.md",
    first: ["color", "position", "visibility", "origins", "title", "greeting", "fields"],
    naming: { push_channel: "channel" },
    fresh: async () => ({ origins: [await publicAddress()] }),
    beside: widgetPreview,
  },
  channel: { title: t("Channels"), doc: "administrators/messaging.md", above: emailSettings, naming: { password: "secret", client_secret: "secret" }, columns: stateColumn("channels"), beside: sending("channels") },
  survey: {
    title: t("Surveys"),
    doc: "supervisors/surveys.md",
    first: ["questions", "queues", "delayed"],
    naming: { campaign: "campaign" },
    fresh: () => ({ questions: [{ name: "recommend", type: "nps" }, { name: "why", type: "text" }] }),
    beside: () => preview(({ questions }, code) => surveyForm(document, questions, code, () => undefined)),
  },
  voice_line: { title: t("Voice lines"), doc: "administrators/voice.md", naming: { secret: "secret", transcribe_with: "llm_provider" } },
  webrtc: { title: t("Calls in chats"), doc: "administrators/webrtc-calls.md", naming: { secret: "secret" } },
  campaign: { title: t("Campaigns"), doc: "administrators/campaigns.md", naming: { account: "channel", consent_field: "customer_field" } },
  ...BOT_KINDS,
  role: { title: t("Roles"), doc: "administrators/roles.md", fresh: () => ({ permissions: ["conversations:handle"] }) },
  team: { title: t("Teams"), doc: "administrators/roles.md", first: ["description", "queues"] },
  canned_response: { title: t("Canned responses") },
  agent_status: { title: t("Agent statuses") },
  tag: { title: t("Tags") },
  disposition: { title: t("Dispositions") },
  customer_field: { title: t("Customer fields"), doc: "administrators/contacts.md" },
  webhook: { title: t("Webhooks"), doc: "developers/webhooks.md", naming: { secrets: "secret" }, columns: stateColumn("webhooks"), beside: sending("webhooks") },
  stream: {
    title: t("Streams"),
    doc: "developers/streams.md",
    first: ["broker", "servers", "topic", "types"],
    naming: { secret: "secret", client_key: "secret" },
    columns: stateColumn("streams"),
    beside: sending("streams"),
  },
  integration: { title: t("Integrations"), doc: "administrators/integrations.md" },
  secret: { title: t("Secrets"), doc: "developers/webhooks.md", isSecret: true, fresh: () => ({ value: `whsec_${btoa(String.fromCharCode(...randomBytes(32)))}` }) },
  blocklist: { title: t("Block list"), doc: "administrators/abuse.md", first: ["contact", "email", "phone", "network", "reason"] },
  redaction_rule: { title: t("Redaction rules") },
  retention_rule: { title: t("Retention"), doc: "administrators/privacy.md" },
};
