// What was said before: one conversation, and a search in all of them. In one window, so that there is a way back from one to the other.

import { element, make, moment } from "/web/parts.js";
import { called } from "/web/person.js";

const SEARCH_ATTEMPTS = 4;
const SEARCH_RETRY_MS = 500;

/** Returns an excerpt as a paragraph in which the matches are marked. A tag or an attribute is labeled. */
function highlighted({ field, text, highlights }, say) {
  const label = field === "tags" ? say.tag : field?.match(/^attributes\.(?:staff\.|token\.)?(.+)/)?.[1];
  const parts = highlights.flatMap(({ start, end }, at) => [text.slice(highlights[at - 1]?.end ?? 0, start), make("mark", {}, text.slice(start, end))]);
  return make("p", {}, label ? element("span", "quiet", `${label}: `) : "", ...parts, text.slice(highlights.at(-1)?.end ?? 0));
}

/** Minutes and seconds. */
const lasting = (ms) => (ms == null ? "–" : `${Math.floor(ms / 60000)}:${String(Math.floor(ms / 1000) % 60).padStart(2, "0")}`);

export class Past {
  /** `shown(entry, conversation)` gives an element. */
  constructor(api, say, shown) {
    Object.assign(this, { api, say, shown });
    this.dialog = make("dialog", { id: "earlier" });
    this.dialog.addEventListener("click", ({ target }) => target === this.dialog && this.dialog.close());
    document.body.append(this.dialog);
  }

  show(title, ...parts) {
    const close = make("button", { type: "button", onclick: () => this.dialog.close() }, this.say.close_this);
    this.dialog.replaceChildren(element("h2", "", title), ...parts, close);
    if (!this.dialog.open) this.dialog.showModal();
  }

  /** `answer(text)`: for who was asked to look at it; it gives what went wrong, or nothing. */
  async read({ conversation, started_at_ms }, { answer, back } = {}) {
    const { say } = this;
    const found = await this.api.ask(`/v1/conversations/${conversation}/export`);
    const said = await found?.json();
    const parts = found?.ok
      ? [make("ol", { className: "entries", tabIndex: 0 }, ...said.entries.map((entry) => this.shown(entry, said.conversation)))]
      : [element("p", "error", said?.detail ?? say.no_connection)];
    if (answer) parts.push(this.answering(answer));
    if (back) parts.push(make("button", { type: "button", onclick: back }, say.back));
    this.show(moment(started_at_ms, say.code), ...parts);
  }

  answering(answer) {
    const { say } = this;
    const field = make("textarea", { rows: 2, maxLength: 8000, placeholder: say.answer_colleague, ariaLabel: say.answer_colleague });
    const wrong = make("p", { className: "error", role: "alert" });
    const form = make("form", { className: "answering" }, field, make("button", { className: "primary" }, say.note), wrong);
    form.onsubmit = async (event) => {
      event.preventDefault();
      if (!field.value.trim()) return;
      wrong.textContent = (await answer(field.value.trim())) ?? "";
      if (!wrong.textContent) this.dialog.close();
    };
    return form;
  }

  /** Looks for words in everything that was said, and further back when asked to. */
  async search(text) {
    const { say } = this;
    const list = make("ul", { className: "found" });
    const state = make("p", { className: "quiet", role: "status" }, say.searching);
    const further = make("button", { type: "button", hidden: true }, say.further_back);
    const back = () => this.show(say.found(text), list, state, further);
    const look = async (cursor) => {
      further.hidden = true;
      state.textContent = say.searching;
      let answer, page;
      // An index that is behind, for example after an import, soon catches up.
      for (let attempt = 1; ; attempt++) {
        answer = await this.api.ask(`/v1/search?${new URLSearchParams({ text, ...(cursor ? { cursor } : {}) })}`);
        page = await answer?.json();
        if (page?.code !== "search_unavailable" || attempt === SEARCH_ATTEMPTS || !state.checkVisibility()) break;
        await new Promise((resolve) => setTimeout(resolve, SEARCH_RETRY_MS));
      }
      if (!answer?.ok) {
        state.textContent = page?.detail ?? say.no_connection;
        return;
      }
      list.append(...page.found.map((one) => this.hit(one, back)));
      state.textContent = page.incomplete ? say.search_incomplete : list.childElementCount ? "" : say.nothing_fits;
      further.hidden = !page.next_cursor;
      further.onclick = () => look(page.next_cursor);
    };
    back();
    await look();
  }

  /** What an agent has done today, and what the customers thought. */
  async day(me) {
    const { say } = this;
    const began = new Date().setHours(0, 0, 0, 0);
    const metrics = new URLSearchParams({ from_ms: began, until_ms: Date.now() + 60000, agent: me });
    const [report, last] = await Promise.all([`/v1/reports?${metrics}`, `/v1/search?assignee=me&status=closed&started_from_ms=${began}&limit=50`].map(async (path) => {
      const answer = await this.api.ask(path);
      return answer?.ok ? answer.json() : null;
    }));
    if (!report || !last) return this.show(say.how_it_went, element("p", "error", say.no_connection));
    const [row = {}] = report.rows;
    const stars = row.ratings ? `${(row.rating_sum / row.ratings).toLocaleString(say.code, { maximumFractionDigits: 1 })} ★` : "–";
    const told = [
      [say.handled, row.handled ?? 0],
      [say.first_reply, lasting(row.first_reply_ms)],
      [say.handling, lasting(row.average_handling_time_ms)],
      [say.transferred, (row.transferred_cold ?? 0) + (row.transferred_warm ?? 0)],
      [say.thought, stars],
    ].map(([name, value]) => make("div", {}, element("dt", "", name), element("dd", "", String(value))));
    const back = () => this.day(me);
    return this.show(say.how_it_went, make("dl", { className: "metrics" }, ...told), make("ul", { className: "found" }, ...last.found.map((one) => this.hit(one, back))));
  }

  hit({ conversation: one, excerpts }, back) {
    const { say } = this;
    const stars = one.rating ? ` · ${"★".repeat(one.rating)}${"☆".repeat(5 - one.rating)}` : "";
    const title = `${called(one.customer, say, one.attributes)} · ${moment(one.started_at_ms, say.code)}${stars}`;
    const button = make("button", { type: "button", onclick: () => this.read(one, { back }) }, title);
    return make("li", {}, button, ...excerpts.map((excerpt) => highlighted(excerpt, say)));
  }
}
