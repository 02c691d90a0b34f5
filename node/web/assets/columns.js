// Conversations that stay in sight beside the chosen one, each to be read and answered where it stands.

import { element, make, sendOnEnter, typist } from "/web/parts.js";
import { Transcript } from "/web/transcript.js";

export class Columns {
  /** Each of `desk` is given the conversation first: look() → { title, typing, speaks, said, unsent }, key(entry), make(entry), send(text),
   *  typing(true or false), read(), choose(); and changed(). */
  constructor(area, say, desk) {
    Object.assign(this, { area, say, desk });
    this.kept = new Map(); // conversation → its column
  }

  toggle(conversation) {
    if (this.kept.has(conversation)) this.drop(conversation);
    else this.kept.set(conversation, this.column(conversation));
    this.desk.changed();
  }

  drop(conversation) {
    this.kept.get(conversation)?.root.remove();
    this.kept.delete(conversation);
  }

  column(conversation) {
    const { say, desk } = this;
    const title = make("button", { className: "title", onclick: () => desk.choose(conversation) });
    const away = make("button", { ariaLabel: say.out_of_sight, onclick: () => this.toggle(conversation) }, "×");
    const list = make("ol", { className: "entries" });
    const said = make("div", { className: "transcript", tabIndex: 0 }, list);
    const typing = element("p", "typing");
    const field = make("textarea", { rows: 2, maxLength: 8000, placeholder: say.write, ariaLabel: say.write, onfocus: desk.changed });
    const form = make("form", { className: "compose" }, field, make("div", { className: "buttons" }, element("button", "primary", say.send)));
    const transcript = new Transcript(list, { key: (entry) => desk.key(conversation, entry), make: (entry) => desk.make(conversation, entry) });
    const stopTyping = typist(field, (types) => desk.typing(conversation, types));
    form.onsubmit = (event) => {
      event.preventDefault();
      if (!field.value.trim()) return;
      stopTyping();
      desk.send(conversation, field.value.trim());
      field.value = "";
      transcript.toEnd();
      desk.changed();
    };
    sendOnEnter(field, () => form.requestSubmit());
    const root = make("section", { className: "talk" }, make("header", { className: "talk-head" }, title, away), said, typing, form);
    this.area.append(root);
    return { root, title, typing, form, transcript };
  }

  /** All but the chosen one, which has its own place. */
  show(chosen) {
    const count = this.kept.size - this.kept.has(chosen);
    this.area.parentElement.classList.toggle("several", count > 0);
    this.area.parentElement.style.setProperty("--columns", `${Math.min(count, 2) * 0.8}fr`);
    for (const [conversation, { root, title, typing, form, transcript }] of this.kept) {
      root.hidden = conversation === chosen;
      if (root.hidden) {
        transcript.show(null, []);
        continue;
      }
      const now = this.desk.look(conversation);
      title.textContent = root.ariaLabel = now.title;
      typing.textContent = now.typing;
      form.hidden = !now.speaks;
      transcript.show(conversation, now.said, now.unsent);
      // Being in sight is not being read.
      if (root.contains(document.activeElement)) this.desk.read(conversation);
    }
  }
}
