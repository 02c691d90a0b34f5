// What an agent is writing, conversation by conversation: whom it mentions, and which answers the customer may give to it with one click.

import { element, make } from "/web/parts.js";

const NOTHING = { text: "", mentions: [], choices: [], extras: {} };

export class Composer {
  /** `pick(insert)` has a colleague chosen. */
  constructor(form, say, pick) {
    Object.assign(this, { form, say, field: form.querySelector("textarea") });
    this.drafts = new Map(); // conversation → { text, mentions, choices, extras }
    this.chips = make("ul", { className: "chips" });
    form.prepend(this.chips);
    this.mentions = []; // { agent, name }
    this.choices = [];
    this.extras = {}; // { place, sticker }, of a canned answer
    // Whoever chooses something has left the field; not all browsers put the cursor back to where it was.
    this.at = 0;
    this.field.addEventListener("blur", () => (this.at = this.field.selectionEnd));
    this.field.addEventListener("input", ({ data }) => {
      this.show();
      // At the beginning of a word: elsewhere it is an address.
      const before = this.field.value.slice(0, this.field.selectionStart);
      if (data?.endsWith("@") && /(^|\s)@$/.test(before)) pick(({ agent, name }) => this.mention(agent, name));
    });
  }

  /** What was being written stays with its conversation. */
  turn(from, to) {
    if (from) this.drafts.set(from, { text: this.field.value, mentions: this.mentions, choices: this.choices, extras: this.extras });
    const { text, mentions, choices, extras } = this.drafts.get(to) ?? NOTHING;
    Object.assign(this, { mentions, choices, extras });
    this.field.value = text;
    this.at = text.length;
    this.show();
  }

  /** Into what is being written, to be changed before it is sent. */
  add(text, { choices = [], place, sticker } = {}) {
    const { field, at } = this;
    if (choices.length) this.choices = choices;
    if (place || sticker) this.extras = { place, sticker, standsFor: text };
    field.focus();
    field.setRangeText(text, at, at, "end");
    this.show();
  }

  mention(agent, name) {
    this.mentions = [...this.mentions, { agent, name }];
    this.add(`${name} `);
  }

  /** Of those that were chosen, the ones that still stand in the text. */
  mentioned() {
    return this.mentions.filter(({ name }) => this.field.value.includes(`@${name}`)).map(({ agent }) => agent);
  }

  /** All that is written; nothing is left of it. */
  take() {
    const said = { text: this.field.value.trim(), mentions: this.mentioned(), choices: this.choices, ...this.extras };
    Object.assign(this, { mentions: [], choices: [], extras: {} });
    this.field.value = "";
    this.show();
    return said;
  }

  show() {
    // A sticker goes instead of the text: whoever writes something else wants that to be read.
    if (this.field.value.trim() !== this.extras.standsFor?.trim()) this.extras = { place: this.extras.place };
    const chip = (text, takeOff) => {
      const onclick = () => {
        takeOff();
        this.show();
        this.field.focus();
      };
      return make("li", {}, element("span", "", text), make("button", { type: "button", ariaLabel: this.say.without_answer(text), onclick }, "×"));
    };
    const extra = this.extras.place ?? (this.extras.sticker && this.say.sticker);
    this.chips.replaceChildren(
      ...this.choices.map((gone) => chip(gone, () => (this.choices = this.choices.filter((choice) => choice !== gone)))),
      ...(extra ? [chip(extra, () => (this.extras = {}))] : []));
    // Who is mentioned is a colleague: this is not for the customer.
    this.form.classList.toggle("note", this.mentioned().length > 0);
  }
}
