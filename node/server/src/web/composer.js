// What an agent is writing, conversation by conversation: whom it mentions, and which answers the customer may give to it with one click.

import { element, make } from "/web/parts.js";

const NOTHING = { text: "", mentions: [], choices: [] };

export class Composer {
  /** `pick(insert)` has a colleague chosen. */
  constructor(form, say, pick) {
    Object.assign(this, { form, say, field: form.querySelector("textarea") });
    this.drafts = new Map(); // conversation → { text, mentions, choices }
    this.chips = make("ul", { className: "chips" });
    form.prepend(this.chips);
    this.mentions = []; // { agent, name }
    this.choices = [];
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
    if (from) this.drafts.set(from, { text: this.field.value, mentions: this.mentions, choices: this.choices });
    const { text, mentions, choices } = this.drafts.get(to) ?? NOTHING;
    Object.assign(this, { mentions, choices });
    this.field.value = text;
    this.at = text.length;
    this.show();
  }

  /** Into what is being written, to be changed before it is sent. */
  add(text, choices = []) {
    const { field, at } = this;
    if (choices.length) this.choices = choices;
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
    const said = { text: this.field.value.trim(), mentions: this.mentioned(), choices: this.choices };
    Object.assign(this, { mentions: [], choices: [] });
    this.field.value = "";
    this.show();
    return said;
  }

  show() {
    const takeOff = (gone) => () => {
      this.choices = this.choices.filter((choice) => choice !== gone);
      this.show();
      this.field.focus();
    };
    this.chips.replaceChildren(...this.choices.map((choice) =>
      make("li", {}, element("span", "", choice), make("button", { type: "button", ariaLabel: this.say.without_answer(choice), onclick: takeOff(choice) }, "×"))));
    // Who is mentioned is a colleague: this is not for the customer.
    this.form.classList.toggle("note", this.mentioned().length > 0);
  }
}
