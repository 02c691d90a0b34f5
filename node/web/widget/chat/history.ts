import type { paths, RestClient } from "@kaiwa/sdk";

type Page = paths["/v1/me/conversations"]["get"]["responses"][200]["content"]["application/json"];
export type Summary = Page["conversations"][number];

/** The customer's conversations, newest first, loaded page by page. */
export class History {
  items: Summary[] = [];
  nextCursor: Page["next_cursor"];
  error: unknown;
  readonly #http: RestClient;
  readonly #onChange: () => void;
  #latestRequest = 0;

  constructor(http: RestClient, onChange: () => void) {
    this.#http = http;
    this.#onChange = onChange;
  }

  /** Returns the name or address that the customer gave last. The browser stores neither. */
  latest(field: string): string | undefined {
    return field === "name" || field === "email"
      ? (this.items.find((item) => item[field])?.[field] ?? undefined)
      : undefined;
  }

  /** Appends the page at `cursor`, or starts over without one. A failure becomes `error`. */
  async load(cursor?: Page["next_cursor"]): Promise<void> {
    const request = ++this.#latestRequest;
    try {
      const query = cursor ? `limit=20&cursor=${encodeURIComponent(cursor)}` : "limit=5";
      const page = await this.#http.json<Page>("GET", `/v1/me/conversations?${query}`);
      if (request !== this.#latestRequest) return;
      this.items = [...(cursor ? this.items : []), ...page.conversations];
      this.nextCursor = page.next_cursor;
      this.error = undefined;
    } catch (error) {
      this.error = error;
    }
    this.#onChange();
  }
}
