// The entries of a conversation in a list, however many there are: what has not changed is left as it is, and of a long one only the end is there
// until somebody looks further up.

const PAGE = 200;
const NEAR_PX = 60; // so near to its end the list follows what comes

export class Transcript {
  /** `list` is filled. `make(entry)` gives an element; it is asked again when `key(entry)` has changed. */
  constructor(list, { key, make }) {
    Object.assign(this, { list, key, make });
    this.which = null;
    this.made = []; // { entry, key, item }, in order
    this.from = 0;
    this.tail = [];
    this.follows = true;
    list.addEventListener("scroll", () => {
      this.stillFollows();
      if (list.scrollTop < 200 && this.from > 0) this.further();
    }, { passive: true });
    // A phone's keyboard takes half of the room.
    new ResizeObserver(() => {
      this.height = list.clientHeight;
      if (this.follows) this.toEnd();
    }).observe(list);
  }

  /** Shows the entries of `which`, and behind them what is in `tail`. */
  show(which, entries, tail = []) {
    const { list } = this;
    const isNew = which !== this.which || entries.length < this.from + this.made.length;
    const atEnd = isNew || this.stillFollows();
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
      if (key === one.key) continue;
      const item = this.make(one.entry);
      one.item.replaceWith(item);
      Object.assign(one, { key, item });
    }
    const more = entries.slice(this.from + this.made.length).map((entry) => this.one(entry));
    this.made.push(...more);
    this.tail = tail;
    list.append(...more.map(({ item }) => item), ...tail);
    if (!atEnd) return;
    // What has been read long ago goes from the page, as if it had been loaded now.
    if (this.made.length > 2 * PAGE) {
      const gone = this.made.splice(0, this.made.length - PAGE);
      gone.forEach(({ item }) => item.remove());
      this.from += gone.length;
    }
    this.toEnd();
  }

  /** Only who scrolls up leaves the end: not a list that has become shorter or narrower. */
  stillFollows() {
    const { scrollHeight, scrollTop, clientHeight } = this.list;
    const wentUp = scrollTop < this.top && clientHeight === this.height;
    this.follows = scrollHeight - scrollTop - clientHeight < NEAR_PX || (this.follows && !wentUp);
    return this.follows;
  }

  toEnd() {
    this.list.scrollTop = this.list.scrollHeight;
    Object.assign(this, { top: this.list.scrollTop, follows: true });
  }

  one(entry) {
    return { entry, key: this.key(entry), item: this.make(entry) };
  }

  /** What is above stays where it is on the screen. */
  further() {
    const { list, entries } = this;
    const from = Math.max(0, this.from - PAGE);
    const more = entries.slice(from, this.from).map((entry) => this.one(entry));
    const below = list.scrollHeight - list.scrollTop;
    this.from = from;
    this.made.unshift(...more);
    list.prepend(...more.map(({ item }) => item));
    list.scrollTop = list.scrollHeight - below;
  }
}
