import { ApiError, type NodePool, RestClient, type TokenSource } from "@kaiwa/sdk";
import { signedTokens, subjectOf, tokenSource } from "../chat/token";
import { report } from "../parts";
import type { VisitorStore } from "./store";

/** The customer's credentials: a token that the site has signed, or else an anonymous visitor's token. */
export class Identity {
  /** The site's token. It is never stored. */
  signed: ReturnType<typeof tokenSource> | undefined;
  readonly anonymous: RestClient;
  readonly #nodes: NodePool;
  readonly #path: string;
  readonly #store: VisitorStore;
  #merging: Promise<unknown> | undefined;
  #creating: Promise<string> | undefined;

  constructor(nodes: NodePool, widget: string, store: VisitorStore) {
    this.anonymous = new RestClient(nodes, { token: undefined });
    this.#nodes = nodes;
    this.#path = `/v1/widgets/${widget}`;
    this.#store = store;
  }

  /** The credentials that exist without creating a visitor. */
  get existing(): TokenSource | undefined {
    const { token } = this.#store.read();
    return this.signed ?? (token ? tokenSource(token, (old) => this.#renew(old)) : undefined);
  }

  /** Returns a client with the credentials at the time of the call, if there are any. */
  async client(): Promise<RestClient | undefined> {
    const tokens = this.existing;
    await this.#merging;
    return tokens && new RestClient(this.#nodes, tokens);
  }

  /** Creates a visitor unless there are credentials. Throws an `ApiError` if the server refuses. */
  async ensure(): Promise<void> {
    if (!this.existing) {
      this.#creating ??= this.#requestToken().finally(() => {
        this.#creating = undefined;
      });
      const token = await this.#creating;
      // Another tab or the site may have been faster.
      if (!this.existing) this.#store.update({ token });
    }
    await this.#merging;
  }

  /** Adopts the site's token, and moves the visitor's conversations to its customer. */
  identify(token: string, renew?: () => Promise<string>): void {
    this.signed = signedTokens(token, renew);
    this.#merging = this.#merge(this.signed).catch(report);
  }

  signOut(): void {
    this.signed = undefined;
    this.#store.update({ token: undefined, isActive: false });
  }

  /** After a failure the visitor's token stays, so that the next page tries again. */
  async #merge(signed: TokenSource): Promise<void> {
    const { token } = this.#store.read();
    if (!token) return;
    const visitor = await this.#requestToken(token);
    await new RestClient(this.#nodes, signed).json("POST", "/v1/me/identify", { visitor });
    if (signed === this.signed) this.#store.update({ token: undefined });
  }

  async #renew(old: string): Promise<string> {
    const token = await this.#requestToken(old);
    // A renewal that outlasts signing out must not sign the visitor in again.
    if (subjectOf(this.#store.read().token) === subjectOf(old)) this.#store.update({ token });
    return token;
  }

  async #requestToken(token?: string, challenge?: string): Promise<string> {
    try {
      return (await this.anonymous.json<{ token: string }>("POST", this.#path, { token, challenge })).token;
    } catch (error) {
      if (challenge || !(error instanceof ApiError) || error.code !== "challenge_required") throw error;
      const { solve } = await import("./challenge");
      return this.#requestToken(token, await solve(await this.anonymous.json("GET", `${this.#path}/challenge`)));
    }
  }
}
