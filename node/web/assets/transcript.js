const PAGE = 200;
const NEAR_PX = 60; // so near to its end the list follows what comes

export class Transcript {
  /** Fills `list`, whose parent scrolls. `make(entry)` runs again when `key(entry)` or the content changes. */
  constructor(list, { key, make }) {
    // scrollTop is 0 at the end, so the browser keeps the end in sight.
    const area = list.parentElement;
    Object.assign(this, { list, area, key, make });
    this.which = null;
    this.made = []; // { entry, key, item }, in order
    this.from = 0;
    this.tail = [];
    area.addEventListener("scroll", () => this.above() < 200 && this.from > 0 && this.further(), { passive: true });
  }

  /** Shows the entries of `which`, and behind them what is in `tail`. */
  show(which, entries, tail = []) {
    const { list, area } = this;
    const isNew = which !== this.which || entries.length < this.from + this.made.length;
    const atEnd = isNew || area.scrollTop > -NEAR_PX;
    const above = this.above();
    if (isNew) {
      this.which = which;
      this.from = Math.max(0, entries.length - PAGE);
      this.made = [];
      list.replaceChildren();
    }
    this.entries = entries;
    this.tail.forEach((item) => item.remove());
    for (const one of this.made) {
      const key = this.key(one.entry);
      if (key === one.key && one.content === one.entry.content) continue;
      const item = this.make(one.entry);
      one.item.replaceWith(item);
      Object.assign(one, { key, item, content: one.entry.content });
    }
    const more = entries.slice(this.from + this.made.length).map((entry) => this.one(entry));
    this.made.push(...more);
    this.tail = tail;
    list.append(...more.map(({ item }) => item), ...tail);
    if (!isNew && !more.length && !tail.length) return;
    if (!atEnd) {
      // Most browsers have done it. To set it would stop a scroll that is under way.
      const moved = above - this.above();
      if (Math.abs(moved) > 1) area.scrollTop += moved;
      return;
    }
    // Remove old entries from the page.
    if (this.made.length > 2 * PAGE) {
      const gone = this.made.splice(0, this.made.length - PAGE);
      gone.forEach(({ item }) => item.remove());
      this.from += gone.length;
    }
    this.toEnd();
  }

  /** How many pixels are out of sight at the top. */
  above() {
    const { scrollHeight, scrollTop, clientHeight } = this.area;
    return scrollHeight + scrollTop - clientHeight;
  }

  toEnd() {
    const { area } = this;
    // A hidden area cannot be scrolled. Inserting it again resets it.
    if (!area.clientHeight) area.parentNode.insertBefore(area, area.nextSibling);
    else if (area.scrollTop) area.scrollTop = 0;
  }

  one(entry) {
    return { entry, content: entry.content, key: this.key(entry), item: this.make(entry) };
  }

  further() {
    const { list, entries } = this;
    const from = Math.max(0, this.from - PAGE);
    const more = entries.slice(from, this.from).map((entry) => this.one(entry));
    this.from = from;
    this.made.unshift(...more);
    list.prepend(...more.map(({ item }) => item));
  }
}
