// What stands beside a conversation at the desk: people who take part by channels, what other systems know of the customer, and in how many text
// messages an answer goes.

import { element, make } from "/web/parts.js";

const COUNT_MS = 300;
const FRESH_MS = 60000;

export class Beside {
  /** `tell(text)` says what went wrong. */
  constructor(api, say, tell) {
    Object.assign(this, { api, say, tell });
    this.accounts = []; // [{ name, channel, email, sms, state, answer }]
    this.known = new Map(); // conversation and system → its pane
    this.dialog = make("dialog", { id: "bring-in" });
    document.body.append(this.dialog);
  }

  async learn() {
    const answer = await this.api.ask("/v1/channels");
    if (answer?.ok) this.accounts = (await answer.json()).channels;
  }

  /** How answers go out by each account. */
  async health() {
    const { say, dialog } = this;
    await this.learn();
    const items = this.accounts.map(({ name, channel, state, answer }) =>
      make("li", {}, element("strong", "", name), name === channel ? " · " : ` · ${channel} · `, element("span", state === "running" ? "" : "error", say.states[state]), ...(answer ? [element("p", "quiet", answer)] : [])));
    const close = make("button", { onclick: () => dialog.close() }, say.close_this);
    const list = make("ul", { className: "history" }, ...items);
    dialog.replaceChildren(make("div", { className: "asked" }, element("h2", "", say.how_channels_go), list, make("div", { className: "buttons" }, close)));
    dialog.showModal();
  }

  // ---- people

  /** What was wrong, if anything. */
  put(conversation, said) {
    return this.api.tell("POST", `/v1/conversations/${conversation}/external-participants`, said);
  }

  /** Asks who it is, and where they are reached. */
  bringIn(conversation) {
    const { say, dialog } = this;
    const options = this.accounts.map(({ name }) => make("option", { value: name }, name));
    const [name, address] = [32, 254].map((maxLength) => make("input", { required: true, maxLength, autocomplete: "off" }));
    const account = make("select", {}, ...options);
    const cancel = make("button", { type: "button", onclick: () => dialog.close() }, say.close_this);
    const wrong = make("p", { className: "error", role: "alert" });
    const form = make("form", { className: "asked" },
      element("h2", "", say.bring_in),
      element("p", "quiet", say.bring_in_means),
      make("label", {}, say.called_here, name),
      make("label", {}, say.by_account, account),
      make("label", {}, say.their_address, address),
      wrong,
      make("div", { className: "buttons" }, make("button", { className: "primary" }, say.bring_in), cancel));
    form.onsubmit = async (event) => {
      event.preventDefault();
      const at = { account: account.value, address: address.value.trim() };
      wrong.textContent = (await this.put(conversation, { name: name.value.trim(), at })) ?? "";
      if (!wrong.textContent) dialog.close();
    };
    dialog.replaceChildren(form);
    dialog.showModal();
  }

  /** What the customer has seen, to the address that is known of them. */
  async mailTranscript(conversation) {
    const wrong = await this.api.tell("POST", `/v1/conversations/${conversation}/transcript`, {});
    this.tell(wrong ?? this.say.mailed);
  }

  /** Those who take part, for the list of participants. */
  externalParticipants(conversation, participants = []) {
    return participants.map(({ name, account }) => {
      const letGo = make("button", { onclick: async () => this.tell((await this.put(conversation, { name })) ?? "") }, this.say.let_go);
      return make("li", {}, `${name} · ${account} `, letGo);
    });
  }

  // ---- other systems

  /** One for each system, of the customer `who`. None waits for another, and what somebody writes in one stays. */
  panes(conversation, who, systems) {
    return systems.map(({ name }) => {
      const key = `${conversation} ${name}`;
      if (!this.known.has(key)) this.known.set(key, this.pane(conversation, name));
      const { pane, look } = this.known.get(key);
      look(who);
      return pane;
    });
  }

  pane(conversation, name) {
    const { api, say } = this;
    const state = make("p", { className: "quiet", role: "status" });
    const cards = make("ul", { className: "history" });
    const text = make("input", { placeholder: say.note_for(name), ariaLabel: say.note_for(name), required: true, maxLength: 4000 });
    const notes = make("form", { hidden: true }, text);
    let asked = { at: 0 };
    const ask = async () => {
      const answer = await api.ask(`/v1/conversations/${conversation}/integration?${new URLSearchParams({ name })}`);
      const shown = await answer?.json();
      if (!answer?.ok) {
        state.textContent = shown?.detail ?? say.no_connection;
        return;
      }
      const word = shown.unconfirmed ? say.unconfirmed : "";
      state.textContent = shown.cards.length ? word : say.unknown_there;
      notes.hidden = !shown.takes_notes;
      cards.replaceChildren(...shown.cards.map(card));
    };
    // They may say who they are only later, and orders change.
    const look = (who) => {
      if (who === asked.who && Date.now() - asked.at < FRESH_MS) return;
      if (who !== asked.who) state.textContent = say.searching;
      asked = { who, at: Date.now() };
      ask();
    };
    notes.onsubmit = async (event) => {
      event.preventDefault();
      if (text.readOnly) return; // a slow system gets it once
      text.readOnly = true;
      state.textContent = say.noting;
      const wrong = await api.tell("POST", `/v1/conversations/${conversation}/integration/notes`, { integration: name, text: text.value });
      text.readOnly = false;
      if (!wrong) text.value = "";
      state.textContent = wrong ?? say.noted;
    };
    const again = make("button", { type: "button", className: "again", title: say.again, ariaLabel: `${say.again}: ${name}`, onclick: () => {
      state.textContent = say.searching;
      ask();
    } }, "↻");
    return { pane: make("section", { className: "system" }, make("h3", {}, name, again), state, cards, notes), look };
  }

  // ---- text messages

  /** Says below `field` in how many text messages it goes; `channel()` is that of the conversation. */
  counts(field, channel) {
    const shown = make("p", { id: "parts", className: "quiet", role: "status" });
    field.after(shown);
    let timer;
    const count = async () => {
      const text = field.value.trim();
      const isCounted = text && this.accounts.some((account) => account.sms && account.channel === channel());
      const answer = isCounted && (await this.api.ask("/v1/sms/segments", {
        method: "POST", headers: { "content-type": "application/json" }, body: JSON.stringify({ text }),
      }));
      const counted = answer?.ok && field.value.trim() === text ? await answer.json() : null;
      shown.textContent = counted ? this.say.text_messages(counted.segments, counted.remaining) : "";
    };
    field.addEventListener("input", () => {
      clearTimeout(timer);
      timer = setTimeout(count, COUNT_MS);
    });
    return count;
  }
}

function card({ title, text, link }) {
  const isWeb = /^https?:/.test(link ?? "");
  const heading = isWeb ? make("a", { href: link, target: "_blank", rel: "noopener noreferrer" }, title) : element("strong", "", title);
  return make("li", {}, heading, ...(text ? [element("p", "", text)] : []));
}
