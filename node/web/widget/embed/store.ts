/** What all tabs of a browser share about a visitor. */
interface Visitor {
  token?: string;
  /** Whether a conversation is open or unread, so that each page connects at once. */
  isActive?: boolean;
  visits?: number;
  /** The time of the last page view, in Unix milliseconds. */
  lastMs?: number;
  wasInvited?: boolean;
  /** Whether the visitor has chosen the larger window. */
  isExpanded?: boolean;
  /** When the site last signed a customer out, in Unix milliseconds. */
  signedOutMs?: number;
}

/** The visitor's record in `localStorage`. If the browser refuses to store it, it lasts as long as the page. */
export class VisitorStore {
  readonly #key: string;
  #unsaved: Visitor | undefined;

  constructor(key: string) {
    this.#key = key;
  }

  read(): Visitor {
    try {
      return this.#unsaved ?? JSON.parse(localStorage.getItem(this.#key) ?? "null") ?? {};
    } catch {
      return {};
    }
  }

  update(change: Visitor): void {
    const visitor = { ...this.read(), ...change };
    try {
      localStorage.setItem(this.#key, JSON.stringify(visitor));
      this.#unsaved = undefined;
    } catch {
      this.#unsaved = visitor;
    }
  }
}
