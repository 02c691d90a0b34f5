// The agent's desk: what comes, what is shown of it, and what can be done.

import { Alerts } from "/web/alerts.js";
import { Assist } from "/web/assist.js";
import { Beside } from "/web/beside.js";
import { Calls } from "/web/call-desk.js";
import { Columns } from "/web/columns.js";
import { Composer } from "/web/composer.js";
import { Connection } from "/web/connection.js";
import { deskWords } from "/web/desk-words.js";
import { cameTo, noteFailure, Entries, writerOf } from "/web/entries.js";
import { $, banner, waits } from "/web/page.js";
import { Palette } from "/web/palette.js";
import { Past } from "/web/past.js";
import { Api, clock, element, make, moment, sendOnEnter, sendsFiles, typist } from "/web/parts.js";
import { called, Person } from "/web/person.js";
import { plain, rich } from "/web/rich.js";
import { authenticate, canOpen, credential, has, renew, signOut, verify, withCredential } from "/web/session.js";
import { Transcript } from "/web/transcript.js";

const say = deskWords(navigator.languages);
document.documentElement.lang = say.code;
for (const one of document.querySelectorAll("[data-say]")) one.textContent = say[one.dataset.say];
for (const one of document.querySelectorAll("[data-title]")) one.title = say[one.dataset.title];
for (const one of document.querySelectorAll("[data-hint]")) one.placeholder = one.ariaLabel = say[one.dataset.hint];

let connection;
let api;
let me = null;
let myName = "";
let presence = "offline";
let chosen = null;
const offers = new Map(); // conversation → { epoch, deadline_ms, from_ms, customer, queue }
const invitations = new Map(); // conversation → { role, by, deadline_ms, from_ms }
// conversation → { customer, queue, epoch, phase, deadline_ms, read, seen, typingUntil, role?, participants, invited, … }
// `role`: as what this agent takes part beside the owner.
const chats = new Map();
const queues = new Map(); // id → name; all that have been told of
const agents = new Map();
const lookedUp = new Set(); // ids whose names were asked for
let search = "";
let found = { queues: [], agents: [] }; // what may be chosen: the first that the search means
let deskParts = []; // of the desk that comes next
const resources = { canned_response: [], disposition: [], tag: [], customer_field: [], integration: [], assistant: [], webrtc: [] }; // what the tenant has set: [{ name, resource }]
const refused = [];
const NEWS_MAX = 20;
const news = []; // what became of this agent and their work without them, until they say that they have read it
let mentions = []; // where colleagues ask this agent to look, until then as well

const palette = new Palette(say);
const alerts = new Alerts($("alerts"), say);
const entries = new Entries(say, { agent: (id) => agentName(id), queue: (id) => queueName(id), customer: (known) => titled(known) }, () => api);
const transcript = new Transcript($("entries"), {
  key: (entry) => entries.key(entry, chats.get(chosen)) + assist.key(entry),
  make: (entry) => assist.make(entry, (one) => entries.make(one, chats.get(chosen))),
});
const composer = new Composer($("compose"), say, (insert) => palette.open(say.whom, colleagues((agent, name) => insert({ agent, name })), findTargets));
const assist = new Assist(say, composer, { api: () => api, settings: () => resources.assistant[0]?.resource, changed: show, failed: notice });
const columns = new Columns($("columns"), say, {
  look(conversation) {
    const [known, said] = [chats.get(conversation), connection.entriesOf(conversation)];
    return { title: titled(known), typing: typingIn(known), speaks: may(known, SPEAKS) && !isTooLate(known), said, unsent: unsent(conversation, said) };
  },
  key: (conversation, entry) => entries.key(entry, chats.get(conversation)),
  make: (conversation, entry) => entries.make(entry, chats.get(conversation)),
  send: (conversation, text) => about("message", { body: { text } }, conversation),
  typing: (conversation, typing) => connection.say({ type: "typing", conversation, typing }),
  read: markRead,
  choose,
  changed: show,
});
const isWide = matchMedia("(width > 70rem)"); // there is room for columns
isWide.onchange = show;
let person;
let past;
let calls;
let beside;
let countParts;

function begin({ token, isEmbedded }) {
  $("offline").hidden = true;
  $("account").hidden = isEmbedded;
  api = new Api(() => connection);
  past = new Past(api, say, (entry, known) => entries.make(entry, known));
  calls = new Calls($("calls"), past, say, { chats, titled, notice, changed: show });
  sendsFiles($("file"), $("talk"), api, () => chosen, (name, why = say.no_connection) => notice(name ? say.file_not_sent(name, why) : ""));
  beside = new Beside(api, say, notice);
  countParts = beside.counts($("text"), () => chats.get(chosen)?.channel);
  const panes = (conversation, who) => [...beside.panes(conversation, who, resources.integration), assist.pane];
  person = new Person($("person"), past, say, { fields: () => resources.customer_field, panes });
  Object.assign(person, { changed: show, failed: notice });
  $("page").hidden = false;
  banner(say.connecting);
  connection = new Connection(token, {
    status: (state) => banner(state && say[state]),
    welcome: ({ subject, name }) => {
      me = subject;
      myName = name;
      withCredential($("office")).hidden = !canOpen("/console");
      const wanted = new URLSearchParams(location.search).get("monitor"); // by the wallboard
      history.replaceState(null, "", location.pathname);
      if (wanted) monitor(wanted);
      $("title").textContent = `${say.desk} (${name})`;
      deskParts = [];
      lookedUp.clear();
      findTargets("");
      findResources();
      assist.learn();
      findMentions();
      beside.learn().then(show);
      show();
    },
    frame,
    changed: (conversation, entry) => {
      const chat = chats.get(conversation);
      if (chat && entry.content.author?.role === "customer") chat.typingUntil = 0;
      if (chat) noteFailure(chat, entry);
      show();
    },
    settled: (command, answer) => {
      if (command.type === "message" && answer.type === "error") {
        refused.push({ conversation: command.conversation, text: command.body.text, why: answer.detail });
      }
      show();
    },
    // With a valid cookie, signing in would not help. Either another tab has replaced the session, or the refusal has
    // another cause, such as the page's origin.
    refused: (code, detail) => verify().then(() => (code === "session_expired" ? location.reload() : banner(`${detail} (${code})`))),
    ...(isEmbedded ? {} : { renew: () => renew() }),
  });
  credential.onToken = (next) => (connection.token = next);
  connection.start().then(show);
  setInterval(() => findTargets(search), 30000);
  setInterval(showOffers, 250);
  setInterval(() => has("conversations:manage") && showAll(), 5000);
  setTimeout(() => has("conversations:manage") && showAll(), 1000);
}

// ---- what comes

function frame(frame) {
  const handle = HANDLERS[frame.type];
  if (handle) handle(frame);
  show();
}

const HANDLERS = {
  snapshot_part({ conversations }) {
    deskParts.push(...conversations);
  },
  snapshot({ conversations: last, presence: now, at_ms }) {
    const conversations = [...deskParts, ...last];
    deskParts = [];
    changed(now, at_ms);
    offers.clear();
    invitations.clear();
    const there = new Set(conversations.map(({ conversation }) => conversation));
    for (const [conversation, known] of [...chats]) {
      if (there.has(conversation)) continue;
      if (known.phase === "assigned" && !known.role) tell(at_ms, say.no_longer_yours(titled(known)));
      drop(conversation);
    }
    for (const view of conversations) {
      const asked = view.invited?.find(({ agent }) => agent === me);
      if (asked) invitations.set(view.conversation, { ...asked, by: view.agent, from_ms: connection.now() });
      else if (view.phase === "offered") offer(view);
      else update(chat(view.conversation), view);
    }
  },
  conversation(view) {
    const known = chats.get(view.conversation);
    if (known && (view.agent === me || roleIn(view) || view.phase === "closed")) update(known, view);
  },
  offered: offer,
  offer_ended({ conversation, epoch, outcome, at_ms }) {
    const known = offers.get(conversation);
    if (outcome === "expired") tell(at_ms, say.missed(titled(known)));
    if (known?.epoch === epoch) offers.delete(conversation);
  },
  assigned({ conversation, epoch, customer, queue }) {
    offers.delete(conversation);
    const mine = { epoch, customer, queue, phase: "assigned", deadline_ms: undefined, role: undefined };
    Object.assign(chat(conversation), mine);
    if (chosen === null) choose(conversation);
  },
  unassigned({ conversation, reason, at_ms }) {
    const known = chats.get(conversation);
    if (reason !== "closed") {
      const own = ["transferred", "scheduled", "signed_out"].includes(reason);
      if (!own) tell(at_ms, say.taken(titled(known), say.reasons[reason] ?? reason.replaceAll("_", " ")));
      drop(conversation);
    } else if (known) {
      if (known.phase !== "wrap_up") known.phase = "closed";
      // Without wrap-up nothing more comes.
      setTimeout(() => {
        if (chats.get(conversation)?.phase === "closed") drop(conversation);
        show();
      }, 8000);
    }
  },
  wrap_up({ conversation, epoch, deadline_ms }) {
    Object.assign(chat(conversation), { epoch, deadline_ms, phase: "wrap_up" });
  },
  wrap_up_ended({ conversation }) {
    drop(conversation);
  },
  invited({ conversation, role, by, deadline_ms }) {
    invitations.set(conversation, { role, by, deadline_ms, from_ms: connection.now() });
    alerts.tell(asked({ role, by }), "", conversation);
  },
  invitation_ended({ conversation }) {
    invitations.delete(conversation);
  },
  joined_as({ conversation, role }) {
    invitations.delete(conversation);
    chat(conversation).role = role;
    if (chosen === null) choose(conversation);
  },
  left_as({ conversation, why }) {
    const known = chats.get(conversation);
    // A part also ends when the conversation becomes this agent's own.
    if (!known?.role || why === "became the assignee") return;
    notice(say.part_over(titled(known), why));
    drop(conversation);
  },
  presence({ presence: now, at_ms }) {
    changed(now, at_ms);
  },
  mentioned({ by, conversation }) {
    // A delivery failure arrives as a mention by the agent themself.
    alerts.tell(by === me ? say.needs_attention : say.asks_to_look(agentName(by)), "", conversation);
    findMentions();
  },
  targets(page) {
    for (const { queue, name } of page.queues) queues.set(queue, name);
    for (const { agent, name } of page.agents) agents.set(agent, name);
    if ((page.search ?? "") !== search) return; // a name that was looked up, or an older search
    found = page;
    if (palette.search === findTargets) palette.show();
  },
  read({ conversation, reader, seq }) {
    const known = chats.get(conversation);
    if (known) cameTo(known, reader, seq);
  },
  typing({ conversation, who, typing }) {
    const known = chats.get(conversation);
    if (!known || who.role !== "customer") return;
    known.typingUntil = typing ? performance.now() + 6000 : 0;
    setTimeout(show, 6100);
  },
  signal: (signal) => calls.signalled(signal),
  error: ({ code, detail }) => notice(`${detail} (${code})`),
};

function offer({ conversation, epoch, deadline_ms, customer, queue, channel }) {
  offers.set(conversation, { epoch, deadline_ms, customer, queue, channel, from_ms: connection.now() });
  alerts.tell(called(customer, say), queueName(queue), conversation);
}

function chat(conversation) {
  if (!chats.has(conversation)) {
    chats.set(conversation, { read: 0, seen: 0, typingUntil: 0, phase: "assigned", participants: [], invited: [], tags: [] });
  }
  return chats.get(conversation);
}

function roleIn(view) {
  return view.agent === me ? undefined : view.participants?.find(({ agent }) => agent === me)?.role;
}

function update(known, view) {
  const { customer, channel, queue, epoch, phase, deadline_ms, customer_present, callback, attributes, started_at_ms } = view;
  Object.assign(known, { customer, channel, queue, epoch, phase, deadline_ms, customer_present, callback, attributes, started_at_ms, owner: view.agent });
  Object.assign(known, { attribute_verification: view.attribute_verification, callback_verification: view.callback_verification, role: roleIn(view), participants: view.participants ?? [], invited: view.invited ?? [], tags: view.tags ?? [], externalParticipants: view.external_participants });
  for (const { reader, seq } of view.read) {
    cameTo(known, reader, seq);
    if (reader.agent === me) known.seen = Math.max(known.seen, seq);
  }
}

function drop(conversation) {
  chats.delete(conversation);
  columns.drop(conversation);
  composer.drafts.delete(conversation);
  connection.forget(conversation);
  if (chosen === conversation) choose(null);
}

const titled = (known) => (known?.customer ? called(known.customer, say, known.attributes) : say.customer);

/** Signs out who has been without a connection for too long, and sends who lets offers pass for a break: neither by their own wish. */
function changed(now, at_ms) {
  const before = word();
  presence = now;
  if (before === "disconnected" && word() === "offline") tell(at_ms, say.signed_out);
  else if (now?.away === "offer_timeouts" && before === "available") tell(at_ms, say.sent_away);
}

/** What an agent must hear of, though they may be looking elsewhere: it stays until they say that they have read it. */
function tell(at_ms, text) {
  if (news.some((known) => known.at_ms === at_ms && known.text === text)) return;
  news.push({ at_ms, text });
  if (news.length > NEWS_MAX) news.shift();
}

function notice(text) {
  $("notice").textContent = text;
}

// ---- what is shown

let painting = false;

/** Once for all that comes together. At once in a tab that nobody sees: its timers are slow, and its name tells what waits. */
function show() {
  if (document.hidden) return paint();
  if (painting) return undefined;
  painting = true;
  return setTimeout(() => {
    painting = false;
    paint();
  }, 30);
}

function paint() {
  if (!connection) return;
  showPresence();
  calls.follow();
  showOffers();
  columns.show(chosen);
  showList();
  showTalk();
  showNews();
  const written = [...chats].reduce((sum, [conversation, known]) => sum + unread(conversation, known), 0);
  waits(offers.size + invitations.size + news.length + mentions.length + written);
}

function showNews() {
  $("news").hidden = !news.length && !mentions.length;
  const asked = mentions.map((mention) => {
    const { at_ms, by, by_name, entry, conversation } = mention;
    const { kind, why, body } = entry?.content ?? {};
    const asks = by === me ? say.needs_attention : say.asks_to_look(by_name ?? agentName(by));
    const text = `${clock(at_ms, say.code)} ${kind === "undelivered" ? say.events.undelivered(why) : `${asks}${body ? `: ${body.text}` : ""}`}`;
    const open = () => past.read(conversation, { answer: (note) => answerTo(mention, note) });
    const look = () => (chats.has(conversation.conversation) ? choose(conversation.conversation) : open());
    return make("li", {}, `${text} `, ...(conversation ? [make("button", { type: "button", onclick: look }, say.look)] : []));
  });
  const happened = news.map(({ at_ms, text }) => element("li", "", `${clock(at_ms, say.code)} ${text}`));
  const which = JSON.stringify([mentions.map(({ agent_seq }) => agent_seq), news]);
  if ($("news-list").dataset.which !== which) $("news-list").replaceChildren(...happened, ...asked);
  $("news-list").dataset.which = which;
}

function word() {
  return typeof presence === "string" ? presence : Object.keys(presence)[0];
}

function showPresence() {
  const state = word();
  const reason = state === "away" && presence.away ? `: ${presence.away}` : "";
  $("presence").textContent = `${say.presence[state] ?? state}${reason}`;
  $("presence").className = `presence ${state}`;
  const offline = state === "offline";
  $("sign-in").hidden = !offline;
  $("sign-out").hidden = offline;
  $("available").hidden = offline || state === "available";
  $("away").hidden = offline || state === "away";
  $("finish").hidden = offline || state === "draining";
}

/** A name by its id; asked for when it is not known. */
function nameOf(names, id, otherwise) {
  if (id && !names.has(id) && !lookedUp.has(id)) {
    lookedUp.add(id);
    connection.say({ type: "targets", search: id });
  }
  return names.get(id) ?? otherwise;
}

const queueName = (queue) => nameOf(queues, queue, say.queue);
const agentName = (agent) => (agent === me ? say.you : nameOf(agents, agent, say.agent));
const asked = ({ role, by }) => (role === "consult" ? say.asks_advice : say.asks_in)(agentName(by));

function showOffers() {
  const waiting = [
    ...[...invitations].map(([conversation, known]) => ({ conversation, known, epoch: "invitation", title: asked(known), accept: say.join })),
    ...[...offers].map(([conversation, known]) =>
      ({ conversation, known, epoch: known.epoch, title: `${known.channel === "voice" ? "☎ " : ""}${titled(known)} · ${queueName(known.queue)}`, accept: say.accept })),
  ];
  const list = $("offers");
  const keys = new Set(waiting.map(({ conversation, epoch }) => `${conversation} ${epoch}`));
  for (const item of [...list.children]) if (!keys.has(item.dataset.key)) item.remove();
  for (const one of waiting) {
    const key = `${one.conversation} ${one.epoch}`;
    let item = [...list.children].find(({ dataset }) => dataset.key === key);
    if (!item) list.append((item = offerItem(key, one)));
    const left = Math.max(0, one.known.deadline_ms - connection.now());
    item.querySelector(".title").textContent = one.title;
    item.querySelector(".left").textContent = say.seconds(Math.ceil(left / 1000));
    item.querySelector("progress").value = left / Math.max(1, one.known.deadline_ms - one.known.from_ms);
  }
  $("no-offers").hidden = waiting.length > 0;
}

function offerItem(key, { conversation, known, epoch, accept: word }) {
  const isOffer = epoch !== "invitation";
  const act = (accept) => {
    const buttons = item.querySelectorAll("button");
    buttons.forEach((button) => (button.disabled = true));
    const answer = isOffer
      ? { type: accept ? "accept" : "decline", conversation, epoch, ...(accept ? {} : { reason: "declined" }) }
      : { type: "answer_invitation", conversation, accept };
    command(answer).finally(() => buttons.forEach((button) => (button.disabled = false)));
  };
  const item = make("li", {},
    make("div", { className: "offer-head" }, element("span", "title"), element("span", "left")),
    make("progress", { max: 1, "aria-label": say.offers }),
    make("div", { className: "buttons" },
      make("button", { className: "primary", onclick: () => act(true) }, word),
      make("button", { onclick: () => act(false) }, say.decline)));
  item.dataset.key = key;
  if (known.channel === "voice") calls.earlier(item, conversation, known.customer);
  return item;
}

/** From the end back: of a long conversation the beginning was read long ago. */
function unread(conversation, known) {
  const entries = connection.entriesOf(conversation);
  let count = 0;
  for (let at = entries.length - 1; at >= 0 && entries[at].seq > known.seen; at -= 1) {
    count += entries[at].content.author?.role === "customer";
  }
  return count;
}

function choose(conversation) {
  composer.turn(chosen, conversation);
  chosen = conversation;
  countParts?.();
  notice("");
  show();
  if (conversation) setTimeout(() => $("text").focus(), 20);
}

function showList() {
  const items = [...chats].map(([conversation, known]) => {
    const count = conversation === chosen ? 0 : unread(conversation, known);
    const last = connection.entriesOf(conversation).findLast(({ content }) => content.body || content.kind === "file")?.content;
    const item = make("li", { className: conversation === chosen ? "chosen" : "", tabIndex: 0, onclick: () => choose(conversation) },
      element("span", "", [titled(known), known.channel !== "web_chat" && known.channel].filter(Boolean).join(" · ")),
      count ? element("span", "unread", String(count)) : element("span", "quiet", say.phases[known.phase] ?? known.phase),
      element("span", "last", (last?.body ? plain(last.body) : last?.name) ?? "\u00a0"));
    item.onmousedown = item.onclick; // at a busy desk the list is made anew before the button is let go
    item.onkeydown = ({ key }) => key === "Enter" && choose(conversation);
    return item;
  });
  const focused = [...$("list").children].indexOf(document.activeElement);
  $("list").replaceChildren(...items);
  if (focused >= 0) items[focused]?.focus();
  $("no-list").hidden = chats.size > 0;
}

const typingIn = (known) => (known.typingUntil > performance.now() ? say.writes(titled(known)) : "\u00a0");
/** The provider's deadline for replies. In a web chat, the attribute can only come from the customer. */
const replyDeadline = (known) => (known.channel === "web_chat" ? undefined : known.attributes?.answer_until_ms);
/** The customer's service takes no answer any more. */
const isTooLate = (known) => replyDeadline(known) < connection.now();

function showTalk() {
  const known = chats.get(chosen);
  $("talk").hidden = $("person").hidden = !known;
  $("none").hidden = Boolean(known);
  $("page").classList.toggle("talks", Boolean(known));
  if (!known) return;
  $("with").textContent = titled(known);
  const isEnding = known.phase === "wrap_up" && known.deadline_ms;
  const answerUntil_ms = replyDeadline(known);
  const isLate = isTooLate(known);
  $("state").textContent = [
    queueName(known.queue),
    `${say.phases[known.phase] ?? known.phase}${isEnding ? ` ${say.until(clock(known.deadline_ms, say.code))}` : ""}`,
    known.channel !== "web_chat" && known.channel,
    answerUntil_ms && (isLate ? say.too_late_to_answer : say.answer_until(moment(answerUntil_ms, say.code))),
    known.customer_present === false && say.is_away,
    known.role && say.you_take_part[known.role],
    known.callback && `${say.call_back(known.callback)} (${known.callback_verification?.verified ? say.verified : say.unverified})`,
    ...known.tags.map((tag) => `#${tag}`),
  ].filter(Boolean).join(" · ");
  const can = actions(known);
  const which = can.map(({ text }) => text).join();
  if ($("actions").dataset.which !== which) {
    // What there is to choose among may be known only later: it is looked up when somebody asks.
    const act = (text) => () => actions(chats.get(chosen)).find((one) => one.text === text)?.does();
    $("actions").replaceChildren(...can.map(({ text, primary }) => make("button", { className: primary ? "primary" : "", onclick: act(text) }, text)));
    $("actions").dataset.which = which;
  }
  const [speaks, whispers] = [may(known, SPEAKS) && !isLate, may(known, WHISPERS)];
  const sums = whispers && known.role === undefined && known.phase !== "paused";
  $("compose").hidden = !speaks && !whispers;
  $("send").hidden = !speaks;
  $("summary").hidden = !sums;
  $("summary").className = speaks ? "" : "primary";
  $("text").placeholder = $("text").ariaLabel = speaks || !sums ? say.write : say.sum_up;
  $("file").hidden = !speaks;
  $("canned").hidden = !speaks || !resources.canned_response.length;
  $("note").hidden = !whispers;
  $("whisper").hidden = !whispers || (!known.role && !known.participants.length);
  showParticipants(known);
  person.show(chosen, known);
  $("typing").textContent = typingIn(known);
  const said = connection.entriesOf(chosen);
  assist.show(chosen, known, said);
  transcript.show(chosen, said, unsent(chosen, said));
  markRead(chosen);
}

/** Notes in which colleagues ask this agent to look. */
async function findMentions() {
  const answer = await api.ask("/v1/me/mentions");
  if (!answer?.ok) return;
  ({ mentions } = await answer.json());
  show();
}

const answerTo = ({ conversation: { conversation }, by, by_name }, note) =>
  api.tell("POST", `/v1/conversations/${conversation}/notes`, { body: { text: `@${by_name ?? ""} ${note}` }, mentions: [by] });

async function findResources() {
  for (const kind of Object.keys(resources)) {
    const all = [];
    let cursor = "";
    do {
      const answer = await api.ask(`/v1/resources/${kind}?limit=500${cursor && `&cursor=${encodeURIComponent(cursor)}`}`);
      if (!answer?.ok) return;
      const page = await answer.json();
      all.push(...page.resources);
      cursor = page.next_cursor;
    } while (cursor);
    resources[kind] = all;
  }
  show();
}

/** Those that are for this conversation's queue. */
const forQueue = (kind, { queue }) => resources[kind].filter(({ resource: { queues: only } }) => !only?.length || only.includes(queue));

const SPEAKS = ["conference", "barge"];
const WHISPERS = ["consult", "conference", "whisper", "barge"];
const SUPERVISES = ["monitor", "whisper", "barge"];

/** The owner may all that a role may. */
function may(known, roles) {
  if (known.role !== undefined) return roles.includes(known.role);
  return known.phase === "assigned" || (roles === WHISPERS && ["paused", "wrap_up"].includes(known.phase));
}

function showParticipants(known) {
  const guest = known.role !== undefined;
  const act = (text, does) => make("button", { onclick: does }, text);
  const owner = guest && known.owner ? [element("li", "", `${agentName(known.owner)} · ${say.owner}`)] : [];
  const present = known.participants.map(({ agent, role }) => {
    const item = element("li", "", `${agentName(agent)} · ${say.roles[role] ?? role} `);
    if (!guest && !SUPERVISES.includes(role)) {
      item.append(act(say.hand_over, () => about("complete_transfer", { to: agent })), act(say.let_go, () => about("remove", { agent })));
    }
    return item;
  });
  const invited = known.invited.map(({ agent, role }) => {
    const item = element("li", "quiet", say.asked_in(agentName(agent), say.roles[role] ?? role));
    if (!guest) item.append(act(say.take_back, () => about("remove", { agent })));
    return item;
  });
  $("participants").replaceChildren(...owner, ...present, ...invited, ...beside.externalParticipants(chosen, known.externalParticipants));
}

/** Only who is signed in takes part; who is away is offered nothing. */
async function monitor(conversation) {
  const now = await api.ask("/v1/me");
  if (now?.ok && (await now.json()).agent.presence === "offline") await command({ type: "sign_in", presence: { state: "away", reason: "monitoring" } });
  if (await command({ type: "join", conversation, role: "monitor" })) choose(conversation);
}

let allFrom = ""; // the page that is shown of everybody's conversations

/** For supervisors: what goes on in the tenant, to look into. */
async function showAll() {
  const answer = await api.ask(`/v1/conversations?status=open&limit=100${allFrom}`);
  if (!answer?.ok) return;
  const { conversations, next_cursor } = await answer.json();
  const items = conversations.map(({ conversation: id, customer, attributes, phase, agent }) => {
    const item = make("li", {}, element("span", "", called(customer, say, attributes)), element("span", "quiet", say.phases[phase] ?? phase),
      element("span", "last", agent ? agentName(agent) : say.nobody));
    if (!chats.has(id) && agent !== me) {
      const join = () => monitor(id);
      Object.assign(item, { tabIndex: 0, title: say.monitor, onclick: join, onkeydown: ({ key }) => key === "Enter" && join() });
    }
    return item;
  });
  $("all-list").replaceChildren(...items);
  $("all-next").hidden = !next_cursor;
  $("all-first").hidden = !allFrom;
  const turn = (to) => () => {
    allFrom = to;
    showAll();
  };
  $("all-next").onclick = turn(`&cursor=${encodeURIComponent(next_cursor)}`);
  $("all-first").onclick = turn("");
  $("all").hidden = false;
}

function unsent(which, entries) {
  const mine = ({ type, conversation }) => ["message", "note", "whisper"].includes(type) && conversation === which;
  const waiting = connection.pending().filter(mine);
  const last = entries.at(-1)?.content;
  if (waiting.length && last?.body && writerOf(last) === me && last.body.text === waiting[0].body.text) waiting.shift();
  const pending = waiting.map(({ type, body }) =>
    make("li", { className: `entry mine pending${type === "message" ? "" : " note"}` }, plain(body), element("small", "", say.sending)));
  const failed = refused.filter(({ conversation }) => conversation === which).map(({ text, why }) =>
    make("li", { className: "entry mine failed" }, text, element("small", "error", say.not_sent(why))));
  return [...pending, ...failed];
}

function markRead(conversation) {
  const known = chats.get(conversation);
  const theirs = connection.entriesOf(conversation).findLast(({ content }) => content.author?.role === "customer");
  if (!theirs || theirs.seq <= known.seen || document.hidden || !document.hasFocus()) return;
  known.seen = theirs.seq;
  connection.say({ type: "read", conversation, seq: theirs.seq });
}

// ---- what is done

/** Sends a command; tells what went wrong. */
function command(frame) {
  notice("");
  return connection.command(frame).catch(({ code, detail }) => notice(`${detail} (${code})`));
}

/** About a conversation, under its epoch. */
function about(type, more, conversation = chosen) {
  const { epoch, role } = chats.get(conversation);
  const owns = epoch !== undefined && role === undefined; // who takes part beside the owner names no epoch
  return command({ type, conversation, ...(owns ? { epoch } : {}), ...more });
}

/** Who has hundreds of colleagues finds them by name: the first that the search means are told. */
function findTargets(text) {
  search = text.slice(0, 20);
  connection.say({ type: "targets", available: true, limit: 100, ...(search ? { search } : {}) });
}

const colleagues = (does) => () =>
  found.agents.filter(({ agent }) => agent !== me).map(({ agent, name }) => ({ text: name, hint: say.colleague, does: () => does(agent, name) }));

/** What can be done with a conversation now: the buttons above it, and lines of the palette. What has to be chosen for it is chosen there. */
function actions(known) {
  const guest = known.role !== undefined;
  const [assigned, paused, wrapUp] = ["assigned", "paused", "wrap_up"].map((phase) => known.phase === phase && !guest);
  const open = assigned || paused;
  const supervises = SUPERVISES.includes(known.role);
  const asks = (text, choices, more) => () => palette.open(text, choices, more);
  const inQueues = () =>
    found.queues.map(({ queue, name, waiting, oldest_since_ms }) =>
      ({ text: name, hint: say.waiting(waiting, waiting && Math.max(1, Math.ceil((connection.now() - oldest_since_ms) / 60000))), does: () => about("transfer", { to: { kind: "queue", queue } }) }));
  const transfers = () => [...inQueues(), ...colleagues((agent) => about("transfer", { to: { kind: "agent", agent } }))()];
  const puts = (text, minutes, until = {}) =>
    ({ text, does: () => about("snooze", { schedule: { at_ms: Math.round(connection.now()) + minutes * 60000, keep_age: true, ...until } }) });
  const times = () => [...Object.entries(say.later).map(([minutes, text]) => puts(text, Number(minutes))), puts(say.when_back, 24 * 60, { agent: me })];
  const tags = resources.tag.filter(({ name, resource }) => !resource.archived || known.tags.includes(name));
  const tagged = () => tags.map(({ name, resource }) =>
    ({ text: name, hint: known.tags.includes(name) ? say.on_it : (resource.description ?? ""), does: () => tag(name) }));
  const dispositions = forQueue("disposition", known);
  const ends = (type) => {
    if (!dispositions.length) return () => about(type);
    const ways = dispositions.map(({ name, resource }) => ({ text: name, hint: resource.description, does: () => about(type, { disposition: name }) }));
    return asks(say.how_ended, () => [...ways, { text: say.without, does: () => about(type) }]);
  };
  const join = (role) => () => command({ type: "join", conversation: chosen, role });
  return [
    ...calls.actions(chosen, known, resources.webrtc.length > 0),
    [assigned, say.transfer, asks(say.transfer_to, transfers, findTargets)],
    [open, say.consult, asks(say.whom, colleagues((agent) => about("invite", { agent, role: "consult" })), findTargets)],
    [open, say.confer, asks(say.whom, colleagues((agent) => about("invite", { agent, role: "conference" })), findTargets)],
    [open && beside.accounts.length, say.bring_in, () => beside.bringIn(chosen)],
    [!guest && beside.accounts.some(({ email }) => email), say.mail_transcript, () => beside.mailTranscript(chosen)],
    [open, say.snooze, asks(say.until_when, times)],
    [open && tags.length, say.tag, asks(say.which_tag, tagged)],
    [assigned, say.pause, () => about("pause")],
    [paused, say.resume, () => command({ type: "resume", conversation: chosen })],
    [wrapUp, say.extend, () => about("extend_wrap_up", { by_ms: 60000 })],
    [wrapUp, say.finish_wrap_up, ends("finish_wrap_up"), true],
    [known.phase === "scheduled", say.begin_now, () => command({ type: "unsnooze", conversation: chosen })],
    [supervises && known.role !== "monitor", say.monitor, join("monitor")],
    [supervises && known.role !== "whisper", say.whisper_in, join("whisper")],
    [supervises && known.role !== "barge", say.barge, join("barge")],
    [isWide.matches && chats.size > 1, columns.kept.has(chosen) ? say.out_of_sight : say.in_sight, () => columns.toggle(chosen)],
    [guest, say.leave, () => command({ type: "leave", conversation: chosen })],
    [open, say.close, ends("close")],
  ].filter(([can]) => can).map(([, text, does, primary]) => ({ text, does, primary }));
}

/** Everything that can be done from here, to be found by its name. */
function everything() {
  const known = chats.get(chosen);
  const sought = palette.field.value.trim();
  const buttons = [...$("page").querySelectorAll(":scope > header button:not([hidden]), #compose button:not([hidden])")];
  return [
    ...[...offers].map(([, offered], at) => ({ text: `${say.accept}: ${titled(offered)}`, hint: "Alt A", does: () => accept(at) })),
    ...(known ? actions(known) : []),
    ...[...chats].filter(([id]) => id !== chosen).map(([id, one]) => ({ text: titled(one), hint: say.go_to, does: () => choose(id) })),
    ...(known && may(known, SPEAKS) ? answers() : []),
    ...buttons.filter(({ id }) => !["everything", "back"].includes(id)).map((button) => ({ text: button.textContent, does: () => button.click() })),
    { text: say.how_it_went, hint: say.today, does: () => past.day(me) },
    ...(beside.accounts.length ? [{ text: say.how_channels_go, does: () => beside.health() }] : []),
    ...(sought ? [{ text: say.search_for(sought), hint: say.in_everything, does: () => past.search(sought) }] : []),
  ];
}

function accept(at) {
  const [conversation, { epoch }] = [...offers][at] ?? [null, {}];
  if (conversation) command({ type: "accept", conversation, epoch }).then((ack) => ack && choose(conversation));
}

/** Canned answers; they come into what is being written, to be changed before it is sent. */
function answers() {
  const known = chats.get(chosen);
  const names = { customer: titled(known), agent: myName };
  return forQueue("canned_response", known).map(({ name, resource }) => {
    const text = resource.text.replace(/\{\{ *(customer|agent) *\}\}/g, (_, who) => names[who]);
    return { text: name, hint: text, does: () => composer.add(text, { ...resource, place: resource.location }) };
  });
}

async function tag(name) {
  const change = chats.get(chosen).tags.includes(name) ? { remove: [name] } : { add: [name] };
  notice((await api.tell("PATCH", `/v1/conversations/${chosen}/tags`, change)) ?? "");
}

const stopTyping = typist($("text"), (typing) => {
  const known = chats.get(chosen);
  if (known?.phase === "assigned" && may(known, SPEAKS)) connection.say({ type: "typing", conversation: chosen, typing });
});

/** To the customer, to colleagues, or for whoever serves the customer next. */
const SENDS = {
  message: (said) => about("message", { body: rich(said) }),
  note: ({ text, mentions: whom }) => command({ type: "note", conversation: chosen, body: { text }, ...(whom.length ? { mentions: whom } : {}) }),
  whisper: ({ text }) => command({ type: "whisper", conversation: chosen, body: { text } }),
  summary: async ({ text }) =>
    notice((await api.tell("PATCH", `/v1/conversations/${chosen}/attributes`, { attributes: { summary: text } })) ?? ""),
};

function send(kind) {
  const known = chats.get(chosen);
  if (!known || !$("text").value.trim() || (kind === "message" && !may(known, SPEAKS))) return;
  stopTyping();
  SENDS[kind](composer.take());
  composer.drafts.delete(chosen);
  paint();
  transcript.toEnd();
}

/** Enter does what the page shows as the first thing to do with a text. */
const sendAsShown = () => {
  if (composer.mentioned().length) return send("note");
  const first = ["send", "summary", "whisper", "note"].find((id) => !$(id).hidden);
  return send(first === "send" ? "message" : first);
};
sendOnEnter($("text"), sendAsShown);
$("compose").onsubmit = (event) => {
  event.preventDefault();
  sendAsShown();
};
$("text").addEventListener("keydown", (event) => {
  if (event.key !== "/" || $("text").value || $("canned").hidden) return;
  event.preventDefault();
  $("canned").click();
});
$("canned").onclick = () => palette.open(say.which_answer, answers);
$("note").onclick = () => send("note");
$("whisper").onclick = () => send("whisper");
$("summary").onclick = () => send("summary");
$("everything").onclick = () => palette.open(say.find, everything);
$("back").onclick = () => choose(null);
$("about").onclick = () => $("page").classList.toggle("about");
$("news-read").onclick = () => {
  news.length = 0;
  if (mentions.length) api.tell("POST", "/v1/me/mentions/seen", { until: mentions.at(-1).agent_seq }).then(findMentions);
  mentions = [];
  show();
};
$("sign-in").onclick = () => command({ type: "sign_in", presence: { state: "available" } });
$("sign-in").addEventListener("click", () => alerts.askLeave());
$("sign-out").onclick = () => command({ type: "sign_out" });
$("log-out").onclick = () => signOut().catch(() => banner(say.sign_out_failed));
$("available").onclick = () => command({ type: "presence", presence: { state: "available" } });
$("away").onclick = () => command({ type: "presence", presence: { state: "away", reason: "break" } });
$("finish").onclick = () => command({ type: "presence", presence: { state: "draining" } });

addEventListener("keydown", (event) => {
  const { key, altKey } = event;
  const step = altKey && { ArrowDown: 1, ArrowUp: -1 }[key];
  if ((event.ctrlKey || event.metaKey) && key.toLowerCase() === "k") {
    $("everything").click();
  } else if (step && chats.size) {
    const ids = [...chats.keys()];
    choose(ids[(ids.indexOf(chosen) + step + ids.length) % ids.length]);
  } else if (altKey && event.code === "KeyA") {
    accept(0);
  } else {
    return;
  }
  event.preventDefault();
});
addEventListener("focus", show);
document.addEventListener("visibilitychange", show);

authenticate({ onFailure: () => ($("offline").hidden = false) }).then(begin);
