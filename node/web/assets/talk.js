import { Connection } from "/web/connection.js";
import { Api, clock, element, make, moment, sendOnEnter, sendsFiles, shownFile, typist } from "/web/parts.js";
import { partsOf } from "/web/rich.js";
import { Transcript } from "/web/transcript.js";
import { own } from "/web/words.js";

const LANGUAGES = { en: "English", ja: "日本語", de: "Deutsch", es: "Español" };

export function build(say, { title, greeting, fields }) {
  const button = (id, text, more) => make("button", { id, type: "button", hidden: true, ...more }, text);
  const languages = Object.entries(LANGUAGES).map(([code, name]) => make("option", { value: code }, name));
  const stars = [1, 2, 3, 4, 5].map((count) =>
    make("button", { name: "rating", value: count, title: say.stars(count), "aria-label": say.stars(count) }, "★"));
  return make("main", { id: "page", className: "phone" },
    make("header", {},
      make("div", {}, make("h1", { id: "title" }, title), make("p", { id: "subtitle" })),
      make("div", { className: "buttons" },
        button("person", say.want_person),
        button("wait-now", say.wait_now),
        button("save", say.save, { title: say.save_title }),
        button("end", say.end))),
    make("p", { id: "banner", className: "banner", role: "status", hidden: true }),
    make("section", { id: "begin", className: "begin", hidden: true },
      make("p", {}, greeting),
      make("p", { id: "availability", className: "quiet", role: "status" }),
      make("form", { id: "start-form" },
        ...fields.map((field) => question(field, say)),
        make("label", {}, say.first, make("textarea", { id: "start-text", rows: 3, maxLength: 8000 })),
        make("label", {}, say.language, make("select", { id: "start-language" }, make("option", { value: "" }, say.any), ...languages)),
        make("button", { className: "primary" }, say.start))),
    make("section", { id: "talk", className: "talk", hidden: true },
      make("div", { className: "transcript", tabIndex: 0 }, make("ol", { id: "entries", className: "entries", "aria-live": "polite" })),
      make("p", { id: "typing", className: "typing" }),
      make("div", { id: "answers", className: "answers", hidden: true }),
      make("form", { id: "callback", className: "callback", hidden: true },
        make("input", { id: "contact", maxLength: 200, autocomplete: "tel", placeholder: say.contact, "aria-label": say.contact_label, required: true }),
        make("button", {}, say.callback)),
      make("form", { id: "compose", className: "compose" },
        make("textarea", { id: "text", rows: 1, maxLength: 8000, placeholder: say.write, "aria-label": say.write }),
        make("button", { id: "file", type: "button" }, say.file),
        make("button", { className: "primary" }, say.send)),
      make("div", { id: "closed", className: "closed", hidden: true },
        make("p", {}, say.ended),
        make("form", { id: "rating", className: "rating", hidden: true },
          make("fieldset", {}, make("legend", {}, say.how), ...stars),
          make("input", { id: "comment", maxLength: 200, placeholder: say.comment, "aria-label": say.comment_label })),
        make("p", { id: "thanks", className: "quiet", hidden: true }, say.thanks),
        make("button", { id: "reopen" }, say.reopen),
        make("button", { id: "again", className: "primary" }, say.again))));
}

/** One question of a form; `name` tells which. */
function question({ name, label, type = "text", choices = [], required = false }, say) {
  const text = typeof label === "string" ? label : own(label, say.code, name);
  const types = { email: ["email", "email"], tel: ["tel", "tel"], number: ["number", "off"], text: ["text", "on"] };
  const [kind, autocomplete] = types[type] ?? types.text;
  const options = ["", ...choices].map((choice) => make("option", { value: choice }, choice));
  const field = choices.length
    ? make("select", { name, required }, ...options)
    : make("input", { name, type: kind, autocomplete, required, maxLength: 1000 });
  return make("label", {}, text, field);
}

/** What was answered, by name; numbers are numbers. */
function answersOf(form) {
  const given = [...form.querySelectorAll("[name]")].filter(({ value }) => value !== "");
  return Object.fromEntries(given.map(({ name, value, type }) => [name, type === "number" ? Number(value) : value]));
}

const WEB = /^https?:$/;
/** An address that may be opened; nothing else (`javascript:`, say). */
function address(text) {
  try {
    const url = new URL(text);
    return WEB.test(url.protocol) ? url.href : null;
  } catch {
    return null;
  }
}

export class Talk {
  constructor(token, say, on, { home, place, widget = {}, attributes = () => ({}), isSeen = () => !document.hidden && document.hasFocus() } = {}) {
    Object.assign(this, { say, on, attributes, isSeen });
    this.title = own(widget.title, say.code, say.chat);
    this.root = build(say, { title: this.title, greeting: own(widget.greeting, say.code, say.greeting), fields: widget.fields ?? [] });
    this.transcript = new Transcript(this.$("entries"), { key: (entry) => String(this.isRead(entry)), make: (entry) => this.shown(entry) });
    this.views = new Map();
    this.places = new Map(); // conversation → { position, p50_ms?, p90_ms? }
    this.refused = []; // messages that were refused: { conversation, text, why }
    this.current = null; // conversation
    this.starting = false;
    this.typingUntil = 0;
    this.readSent = 0;
    this.askedAt = -Infinity; // whether anybody is there
    this.over = new AbortController();
    const renew = on.renew && (() => on.renew(this.connection.token));
    this.connection = new Connection(token, {
      status: (state) => this.status(state),
      limited: () => {
        this.isLimited = true;
        this.status("lost");
      },
      welcome: ({ name }) => {
        if (!home) this.$("title").textContent = `${this.title} (${name})`;
        this.show();
        this.look();
      },
      frame: (frame) => this.frame(frame),
      changed: (conversation, entry) => this.changed(conversation, entry),
      settled: (command, answer) => this.settled(command, answer),
      refused: on.refused,
      ...(renew ? { renew } : {}),
      ...(on.outdated ? { outdated: on.outdated } : {}),
    }, home ? { home, place } : {});
    this.api = new Api(() => this.connection);
    this.current = sessionStorage.getItem(`${this.connection.key}:current`);
    // Not keyed by the token: the draft outlives a visitor who signs in, or whose token is replaced.
    this.draftKey = `kaiwa:${place ?? location.pathname}:draft`;
    this.loadDraft();
    this.listen();
    if (widget.articles) import("/web/answers.js").then((answers) => answers.default(this));
    this.banner(say.connecting);
    this.looking = setInterval(() => this.look(), 5000);
    this.connection.start().then(() => {
      this.starting = this.connection.pending().some(({ type }) => type === "start");
      this.moveDraft();
      this.show();
    });
  }

  $(id) {
    return this.root.id === id ? this.root : this.root.querySelector(`#${id}`);
  }

  end() {
    clearInterval(this.looking);
    this.over.abort();
    this.connection.end();
    this.root.remove();
  }

  status(state) {
    this.isLimited &&= state;
    this.banner(this.isLimited ? this.say.errors.rate_limited : this.say[state]);
  }

  banner(text) {
    this.$("banner").hidden = !text;
    this.$("banner").textContent = text ?? "";
  }

  choose(conversation) {
    this.current = conversation;
    this.readSent = 0;
    if (conversation) sessionStorage.setItem(`${this.connection.key}:current`, conversation);
    else sessionStorage.removeItem(`${this.connection.key}:current`);
    this.moveDraft();
  }

  // ---- the draft: text that the customer typed and the server has not accepted

  /** Returns the text box that is on screen. */
  box() {
    return this.$(this.current === null ? "start-text" : "text");
  }

  /** Stores the draft and the pre-chat answers for the lifetime of the tab. */
  saveDraft() {
    const draft = { first: this.$("start-text").value, next: this.$("text").value, answers: this.current ? {} : answersOf(this.$("start-form")) };
    sessionStorage.setItem(this.draftKey, JSON.stringify(draft));
  }

  loadDraft() {
    const { first = "", next = "", answers = {} } = JSON.parse(sessionStorage.getItem(this.draftKey)) ?? {};
    this.$("start-text").value = first;
    this.$("text").value = next;
    for (const field of this.$("start-form").querySelectorAll("[name]")) field.value = answers[field.name] ?? "";
  }

  /** Puts messages that were not sent back into the text box, in front of what was typed since. */
  restore(...texts) {
    this.box().value = [...texts, this.box().value].filter(Boolean).join("\n");
    this.saveDraft();
  }

  /** Moves text out of the box that is not on screen. A first message stays where it is until the server has answered. */
  moveDraft() {
    const hidden = this.$(this.current === null ? "text" : "start-text");
    const text = hidden.value;
    if (this.starting || !text) return;
    hidden.value = "";
    this.restore(text);
  }

  /** Restores unacknowledged messages. Call it when this connection's identity is given up, because they are never retried then. */
  recall() {
    this.restore(...this.connection.withdraw("message").map(({ body }) => body.text));
  }

  isOpen() {
    return this.current !== null && this.views.get(this.current)?.phase !== "closed";
  }

  changed(conversation, entry) {
    if (this.current === null) this.choose(conversation);
    if (entry.content.author?.role === "agent") this.typingUntil = 0;
    this.on.entry?.(entry);
    this.show();
  }

  settled(command, answer) {
    const { say } = this;
    if (this.isLimited) this.status(null);
    if (command.type === "start") this.starting = false;
    if (command.type === "start" && answer.type === "ack") {
      const first = this.$("start-text");
      const [typed, sent] = [first.value.trim(), command.message?.text ?? ""];
      if (typed.startsWith(sent)) first.value = typed.slice(sent.length).trim();
      this.banner(null);
      this.choose(answer.conversation);
      this.saveDraft();
      this.on.started?.();
    }
    const detail = say.errors[answer.code] ?? answer.detail?.replace(/\d{4}-\d\d-\d\dT[\d:]+Z/, (date) => moment(Date.parse(date), say.code));
    if (command.type === "start" && answer.type === "error") {
      this.banner(say.not_started(detail));
      this.$("availability").textContent = ""; // It may still invite the visitor to write.
      this.moveDraft();
    }
    if (command.type === "message" && answer.type === "error") {
      this.refused.push({ conversation: command.conversation, text: command.body.text, why: detail });
      this.restore(command.body.text);
      if (answer.code === "unknown_conversation" || answer.code === "too_late_to_reopen") {
        this.choose(null);
        this.banner(say.not_sent(detail));
      }
    }
    this.show();
  }

  frame(frame) {
    switch (frame.type) {
      case "conversation":
        this.views.set(frame.conversation, frame);
        // A conversation that goes on elsewhere (another tab) is picked up; one that has ended is not.
        if (this.current === null && frame.phase !== "closed" && frame.channel !== "voice") this.choose(frame.conversation);
        break;
      case "signal":
        import("/web/call.js").then(({ signalled }) => signalled(this, frame));
        break;
      case "waiting":
        this.places.set(frame.conversation, frame);
        break;
      case "read": {
        const view = this.views.get(frame.conversation);
        if (view) {
          view.read = view.read.filter(({ reader }) => reader.role !== frame.reader.role || reader.agent !== frame.reader.agent);
          view.read.push({ reader: frame.reader, seq: frame.seq });
        }
        break;
      }
      case "typing":
        if (frame.conversation === this.current && frame.who.role === "agent") {
          this.typingUntil = frame.typing ? performance.now() + 6000 : 0;
          setTimeout(() => this.show(), 6100);
        }
        break;
      case "error":
        if (frame.code === "unknown_conversation") this.choose(null);
        else this.banner(this.say.errors[frame.code] ?? `${frame.detail} (${frame.code})`);
        break;
    }
    this.show();
  }

  async look() {
    if (!this.$("begin").checkVisibility() || document.hidden || performance.now() - this.askedAt < 30000) return;
    this.askedAt = performance.now();
    const query = new URLSearchParams({ attributes: JSON.stringify(this.beginning()) });
    const answer = await this.api.ask(`/v1/availability?${query}`);
    this.$("availability").textContent = answer?.ok ? this.prospect(await answer.json()) : "";
  }

  prospect({ open, opens_at_ms, can_wait, staffed, p50_ms, p90_ms, text }) {
    const { say } = this;
    const opens = opens_at_ms ? say.opens(moment(opens_at_ms, say.code)) : "";
    if (text) return `${text}${opens}`;
    if (!open) return `${say.is_closed}${opens}${can_wait ? say.write_to_us : ""}`;
    if (!can_wait) return say.too_many;
    if (!staffed) return say.nobody;
    return p50_ms === undefined ? say.here : say.would_wait(this.estimate({ p50_ms, p90_ms }));
  }

  beginning() {
    const language = this.$("start-language").value;
    return { ...this.attributes(), ...answersOf(this.$("start-form")), ...(language ? { language } : {}) };
  }

  subtitle(view) {
    const { say } = this;
    if (view?.phase === "scheduled") return say.snoozed_until(view.schedule ? clock(view.schedule.at_ms, say.code) : "…");
    if (view?.phase !== "waiting") return say[view?.phase];
    const place = this.places.get(this.current);
    return `${view.callback ? say.will_call(view.callback) : say.waiting}${place ? say.place(place.position, this.estimate(place)) : ""}`;
  }

  estimate({ p50_ms, p90_ms }) {
    const { say } = this;
    if (p50_ms === undefined) return "";
    const most = Math.ceil(p90_ms / 60000);
    const usual = p50_ms < 60000 ? say.moment : say.minutes(Math.round(p50_ms / 60000));
    return most > Math.max(1, Math.round(p50_ms / 60000)) ? say.seldom(usual, most) : usual;
  }

  show() {
    const { current, say } = this;
    const view = this.views.get(current);
    const closed = view?.phase === "closed";
    const set = (id, properties) => Object.assign(this.$(id), properties);
    set("begin", { hidden: current !== null });
    set("talk", { hidden: current === null });
    set("compose", { hidden: closed && !this.$("text").value }); // sending it reopens the conversation
    set("closed", { hidden: !closed });
    set("end", { hidden: !view || closed });
    set("save", { hidden: !view });
    const start = this.$("start-form").querySelector("button");
    start.disabled = this.starting;
    start.textContent = this.starting ? say.starting : say.start;
    set("subtitle", { textContent: (current && this.subtitle(view)) || "\u00a0" });
    set("callback", { hidden: view?.phase !== "waiting" || Boolean(view.callback) });
    set("person", { hidden: closed || !view?.with_bot });
    set("wait-now", { hidden: view?.phase !== "scheduled" });
    set("typing", { textContent: this.typingUntil > performance.now() ? say.writes : "\u00a0" });
    if (current === null) return;
    const entries = this.connection.entriesOf(current);
    const answered = entries.some(({ content }) => content.kind === "joined" || content.kind === "participant_joined");
    set("rating", { hidden: !closed || !answered || Boolean(view.rating) });
    set("thanks", { hidden: !closed || !view.rating });
    const ended = closed && answered && current;
    if (ended !== this.ended) this.$("survey")?.remove();
    // Loaded early, because its node may fail.
    if (answered) this.surveys ??= import("/web/survey.js").catch(() => {});
    if (ended !== this.ended && ended) this.surveys.then((surveys) => surveys?.after(this, ended));
    this.ended = ended;
    this.transcript.show(current, entries, this.unsent(entries));
    this.showAnswers(closed ? undefined : entries.findLast(({ content }) => content.body || content.kind === "file"));
    this.markRead(entries);
  }

  /** Whether an agent has read what the customer wrote. */
  isRead({ seq, content }) {
    const read = this.views.get(this.current)?.read ?? [];
    return content.author?.role === "customer" && read.some(({ reader, seq: upTo }) => reader.role === "agent" && upTo >= seq);
  }

  shown(entry) {
    const { say } = this;
    const { at_ms, content } = entry;
    const at = clock(at_ms, say.code);
    const isFile = content.kind === "file";
    if (content.kind !== "message" && !isFile) {
      return element("li", "entry event", `${this.event(content)} · ${at}`);
    }
    const mine = content.author.role === "customer";
    const said = isFile ? {} : partsOf(content.body);
    const item = element("li", `entry${mine ? " mine" : ""}`, said.text);
    if (isFile) item.append(shownFile(this.api, content));
    else if (content.body.media_type === "text/markdown") import("/markdown.js").then(({ format }) => format(item.firstChild), () => {});
    item.append(...(said.cards ?? []).map(card));
    const who = content.author.name ? `${content.author.name} · ` : "";
    item.append(element("small", "", `${who}${at}${mine ? ` · ${this.isRead(entry) ? say.read : say.sent}` : ""}`));
    return item;
  }

  event(content) {
    const { say } = this;
    switch (content.kind) {
      case "closed":
        return say.was_closed;
      case "paused":
        return say.was_paused;
      case "scheduled":
        return say.snoozed_until(clock(content.at_ms, say.code));
      case "callback_requested":
        return say.called_back(content.contact);
      case "external_participant":
        return (content.joined ? say.external_joined : say.external_left)(content.name);
      default:
        return say[content.kind] ?? content.kind;
    }
  }

  /** What may be answered with one click, or filled in: as long as nothing was said after it. */
  showAnswers(last) {
    const area = this.$("answers");
    const { choices = [], form = [] } = last?.content.author?.role === "agent" && last.content.body ? partsOf(last.content.body) : {};
    area.hidden = !choices.length && !form.length;
    const which = area.hidden ? "" : `${this.current} ${last.seq}`;
    if (area.dataset.for === which) return; // somebody may be writing in it
    area.dataset.for = which;
    const choice = (text) => make("button", { type: "button", onclick: () => this.speak(text) }, text);
    const fields = form.map((field) => question(field, this.say));
    const written = make("form", {}, ...fields, make("button", { className: "primary" }, this.say.send));
    written.onsubmit = (event) => {
      event.preventDefault();
      const answers = answersOf(written);
      const lines = form.filter(({ name }) => answers[name] !== undefined).map(({ name, label }) => `${label ?? name}: ${answers[name]}`);
      if (lines.length) this.speak(lines.join("\n"));
    };
    area.replaceChildren(...choices.map(choice), ...(form.length ? [written] : []));
  }

  /** What is on its way, and what was refused. */
  unsent(entries) {
    const { current, say } = this;
    const waiting = this.connection.pending().filter(({ type, conversation }) => type === "message" && conversation === current);
    // An entry may be here before its acknowledgement.
    const last = entries.at(-1)?.content;
    if (waiting.length && last?.kind === "message" && last.author.role === "customer" && last.body.text === waiting[0].body.text) {
      waiting.shift();
    }
    const pending = waiting.map(({ body }) => make("li", { className: "entry mine pending" }, body.text, element("small", "", say.sending)));
    const failed = this.refused.filter(({ conversation }) => conversation === current).map(({ text, why }) =>
      make("li", { className: "entry mine failed" }, text, element("small", "error", say.not_sent(why))));
    return [...pending, ...failed];
  }

  markRead(entries) {
    // Also on another page, or before this one was loaded.
    const known = (this.views.get(this.current)?.read ?? []).filter(({ reader }) => reader.role === "customer").map(({ seq }) => seq);
    this.readSent = Math.max(this.readSent, ...known);
    const theirs = entries.filter(({ seq, content }) => seq > this.readSent && content.author?.role === "agent");
    const reads = this.isSeen();
    this.on.unread(reads ? 0 : theirs.length);
    if (!theirs.length || !reads) return;
    this.readSent = theirs.at(-1).seq;
    this.connection.say({ type: "read", conversation: this.current, seq: this.readSent });
  }

  speak(text) {
    this.connection.command({ type: "message", conversation: this.current, body: { text } }).catch(() => {}); // shown by `settled`
    this.show();
    this.transcript.toEnd();
  }

  listen() {
    const { connection, say } = this;
    const $ = (id) => this.$(id);
    const tell = (error) => this.banner(say.errors[error.code] ?? `${error.detail} (${error.code})`);
    const command = (type, more) => connection.command({ type, conversation: this.current, ...more }).catch(tell);
    const stopTyping = typist($("text"), (typing) => {
      const { current } = this;
      if (current && this.views.get(current)?.phase === "assigned") connection.say({ type: "typing", conversation: current, typing });
    });
    const send = () => {
      const text = $("text").value.trim();
      if (!text || this.current === null || connection.ended) return;
      $("text").value = "";
      this.saveDraft();
      this.refused = this.refused.filter((refused) => !text.includes(refused.text));
      stopTyping();
      this.speak(text);
    };
    const submitted = (id, work) => {
      $(id).onsubmit = (event) => {
        event.preventDefault();
        work(event);
      };
    };
    this.root.addEventListener("input", () => this.saveDraft());
    sendOnEnter($("text"), send);
    submitted("compose", send);
    submitted("start-form", () => {
      if (this.starting || connection.ended) return;
      this.starting = true;
      const text = $("start-text").value.trim();
      this.saveDraft();
      const message = text ? { message: { text } } : {};
      connection.command({ type: "start", attributes: this.beginning(), ...message }).catch(() => {}); // shown by `settled`
      this.show();
    });
    submitted("callback", () => {
      const contact = $("contact").value.trim();
      if (contact) command("callback", { contact });
    });
    submitted("rating", ({ submitter }) => {
      const rating = Number(submitter?.value);
      const comment = $("comment").value.trim();
      if (rating) command("rate", { rating, ...(comment ? { comment } : {}) });
    });
    sendsFiles($("file"), $("talk"), this.api, () => this.current, (name, why = say.no_connection) =>
      this.banner(name && say.file_not_sent(name, why)));
    $("start-language").onchange = () => {
      this.askedAt = -Infinity;
      this.look();
    };
    $("end").onclick = () => command("close");
    $("reopen").onclick = () => command("reopen");
    $("person").onclick = () => command("request_human");
    $("wait-now").onclick = () => command("unsnooze");
    $("save").onclick = () => this.save();
    $("again").onclick = () => {
      connection.forget(this.current);
      this.choose(null);
      this.askedAt = -Infinity;
      this.show();
      this.look();
    };
    const { signal } = this.over;
    addEventListener("focus", () => this.show(), { signal });
    document.addEventListener("visibilitychange", () => this.show(), { signal });
  }

  async save() {
    const answer = await this.api.ask(`/v1/conversations/${this.current}/export?format=text`);
    if (!answer?.ok) return this.banner(this.say.no_connection);
    const url = URL.createObjectURL(await answer.blob());
    make("a", { href: url, download: "chat.txt" }).click();
    return setTimeout(() => URL.revokeObjectURL(url), 10000);
  }
}

function card({ title, text, image, link }) {
  const [picture, to] = [address(image), address(link)];
  const made = make(to ? "a" : "div", { className: "offer", ...(to ? { href: to, target: "_blank", rel: "noopener" } : {}) });
  if (picture) made.append(make("img", { src: picture, alt: "" }));
  made.append(element("strong", "", title ?? ""), element("span", "", text ?? ""));
  return made;
}
