// One way to choose, by keyboard, mouse or thumb: a line to type in, and below it what fits. For everything that can be done, and for whatever
// has to be chosen for it.

import { element, make } from "/web/parts.js";

const SHOWN_MAX = 60;

export class Palette {
  constructor(say) {
    this.field = make("input", { type: "search", autocomplete: "off", role: "combobox", "aria-expanded": true, "aria-controls": "choices" });
    this.list = make("ul", { id: "choices", role: "listbox" });
    this.none = element("p", "quiet", say.nothing_fits);
    this.root = make("dialog", { id: "palette" }, this.field, this.list, this.none);
    this.root.addEventListener("click", ({ target }) => target === this.root && this.root.close());
    this.field.addEventListener("input", () => {
      Object.assign(this, { at: 0, isChosen: false });
      this.search?.(this.field.value.trim());
      this.show();
    });
    this.field.addEventListener("keydown", (event) => this.key(event));
    document.body.append(this.root);
  }

  /** `choices()`: [{ text, hint, does() }]. `search(text)` is told what is looked for: it may get more, and then call `show`. */
  open(title, choices, search) {
    Object.assign(this, { choices, search, at: 0, isChosen: false });
    Object.assign(this.field, { value: "", placeholder: title, ariaLabel: title });
    this.search?.("");
    this.show();
    if (!this.root.open) this.root.showModal();
    this.field.focus();
  }

  show() {
    if (!this.choices) return;
    const words = this.field.value.toLowerCase().split(/\s+/).filter(Boolean);
    const fits = ({ text, hint = "" }) => words.every((word) => `${text} ${hint}`.toLowerCase().includes(word));
    this.found = this.choices().filter(fits).slice(0, SHOWN_MAX);
    if (this.isChosen && this.root.open && this.found.length) return this.choose(this.found[0]);
    this.at = Math.min(this.at, Math.max(0, this.found.length - 1));
    const items = this.found.map((choice, at) => {
      // Lines stay, and say something else: a click on one that is taken away under the mouse would be lost.
      const item = this.list.children[at] ?? this.list.appendChild(make("li", { role: "option", id: `choice-${at}` }, element("span"), element("span", "quiet")));
      const says = [choice.text, choice.hint ?? ""];
      [...item.children].forEach((part, which) => part.textContent === says[which] || (part.textContent = says[which]));
      return Object.assign(item, { ariaSelected: String(at === this.at), onclick: () => this.choose(choice) });
    });
    [...this.list.children].slice(items.length).forEach((item) => item.remove());
    this.none.hidden = items.length > 0;
    this.field.setAttribute("aria-activedescendant", items.length ? `choice-${this.at}` : "");
    items[this.at]?.scrollIntoView({ block: "nearest" });
    return undefined;
  }

  key(event) {
    if (event.isComposing || event.keyCode === 229) return;
    const step = { ArrowDown: 1, ArrowUp: -1 }[event.key];
    if (step && this.found.length) {
      this.at = (this.at + step + this.found.length) % this.found.length;
      this.show();
    } else if (event.key === "Enter" && this.found[this.at]) {
      this.choose(this.found[this.at]);
    } else if (event.key === "Enter" && this.search) {
      // Fast hands are ahead of the answer: the first that comes is meant.
      this.isChosen = true;
    } else {
      return;
    }
    event.preventDefault();
  }

  choose(choice) {
    this.isChosen = false;
    this.root.close();
    choice.does();
  }
}
