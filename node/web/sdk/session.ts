import { Emitter } from "./emitter";
import { ApiError, networkError } from "./errors";
import { HttpClient } from "./http";
import type { NodePool } from "./nodes";
import { every } from "./timers";
import type { Schemas, TokenSource } from "./types";

/** A token lasts 15 minutes, and only the home node can replace it. Renewing early leaves 10 for an outage. */
const RENEW_AFTER_MS = 5 * 60_000;
/** The age at which the user is loaded again, in case the client has missed a change to their permissions. */
const RELOAD_AFTER_MS = 15 * 60_000;
const CHECK_INTERVAL_MS = 5000;
const TIMEOUT_MS = 10_000;
const JSON_TYPE = { "content-type": "application/json" };

type User = Schemas["CurrentSession"];

/** Uses the wall clock, which also runs during sleep. */
const since = (at: number) => Math.abs(Date.now() - at);

/** The credential of a staff member: the session cookie, or a fixed token that an embedding application signed. */
export class StaffSession implements TokenSource {
  token: string | undefined;
  user: User | undefined;
  /** Whether the token is fixed. */
  readonly isEmbedded: boolean;
  /** Emits the user whenever they have been loaded, with their current permissions. */
  readonly renewed = new Emitter<[User]>();
  /** Emits when the server refuses a session that was valid, or `user_changed`. An outage never ends a session. */
  readonly ended = new Emitter<[ApiError]>();
  readonly #nodes: NodePool;
  #renewal: Promise<void> | undefined;
  #renewedAt = 0;
  /** The tenant and agent of the only user whom this session can have. */
  #owner: string | undefined;
  /** When `user` was requested, or 0 if it must be loaded again. */
  #loadedAt = 0;

  constructor(nodes: NodePool, embeddedToken?: string) {
    this.#nodes = nodes;
    this.token = embeddedToken;
    this.isEmbedded = embeddedToken !== undefined;
  }

  /** Loads `user` and a new token. Concurrent calls share one attempt. Rejects with an `ApiError`. */
  renew(): Promise<void> {
    this.#loadedAt = 0;
    return this.#refresh();
  }

  /**
   * Continues with a user and token that an earlier page stored, while the home node cannot confirm them. Returns `false`
   * if it has named someone else. `renewedAt` is when the token was issued, in Unix milliseconds.
   */
  resume(user: User, token = this.token, renewedAt = 0): boolean {
    if (this.user || !this.#admits(user)) return false;
    this.user = user;
    this.token = token;
    this.#renewedAt = renewedAt;
    this.renewed.emit(user);
    return true;
  }

  #admits({ tenant, agent }: User): boolean {
    this.#owner ??= `${tenant}:${agent}`;
    return this.#owner === `${tenant}:${agent}`;
  }

  #refresh(): Promise<void> {
    this.#renewal ??= this.#load()
      .catch((error) => {
        this.#loadedAt = 0;
        if (this.user && isSessionRefusal(error)) this.ended.emit(error);
        throw error;
      })
      .finally(() => {
        this.#renewal = undefined;
      });
    return this.#renewal;
  }

  /** The time since the last renewal, in milliseconds. */
  get age(): number {
    return since(this.#renewedAt);
  }

  /** Renews in the background until the returned function is called. A failed renewal is repeated. */
  keepFresh(): () => void {
    const isDue = () => this.age >= RENEW_AFTER_MS || !this.#loadedAt;
    return every(CHECK_INTERVAL_MS, () => isDue() && this.#refresh().catch(() => {}));
  }

  /** Ends the session on all nodes. Throws an `ApiError` if it may still be valid. */
  async signOut(): Promise<void> {
    try {
      if (this.isEmbedded) await this.#signOutWithToken();
      else await this.#signOutWithCookie();
    } catch (error) {
      const code = error instanceof ApiError ? error.code : "";
      // An embedder's token usually belongs to no session, so forgetting it is all that can be done.
      if (!this.isEmbedded && !["session_expired", "unauthenticated"].includes(code)) throw error;
    }
    this.token = undefined;
  }

  async #signOutWithCookie(): Promise<void> {
    try {
      // The CSRF token has changed if the user signed in again in another tab.
      await this.#withCookie("/v1/logout", await (await this.#withCookie("/v1/session")).json());
    } catch (error) {
      if (!(error instanceof ApiError && error.isTemporary)) throw error;
      await this.#signOutWithToken();
    }
  }

  #signOutWithToken(): Promise<Response> {
    return this.#withToken("/v1/logout", { method: "POST", headers: JSON_TYPE, body: "{}" });
  }

  async #load(): Promise<void> {
    if (this.user && !this.isEmbedded && since(this.#loadedAt) < RELOAD_AFTER_MS) {
      try {
        return await this.#issueToken(this.user);
      } catch {
        // The CSRF token is refused if the cookie belongs to another session. Only loading the user tells whose it is.
      }
    }
    this.#loadedAt = Date.now();
    const response = await (this.isEmbedded ? this.#withToken("/v1/session") : this.#withCookie("/v1/session"));
    const user: User = await response.json();
    if (!this.user) this.#owner = undefined;
    if (!this.#admits(user)) {
      throw new ApiError({ code: "user_changed", status: 401, detail: "someone else has signed in in another tab" });
    }
    if (!this.isEmbedded) await this.#issueToken(user);
    this.user = user;
    this.#renewedAt = Date.now();
    this.renewed.emit(user);
  }

  async #issueToken(user: User): Promise<void> {
    const issued: Schemas["SessionToken"] = await (await this.#withCookie("/v1/session/token", user)).json();
    this.token = issued.token;
    this.#renewedAt = Date.now();
  }

  #withToken(path: string, init?: RequestInit): Promise<Response> {
    return new HttpClient(this.#nodes, { token: this.token }).fetch(path, init);
  }

  /** Sends a GET to the home node, or an empty POST on behalf of `user`. */
  async #withCookie(path: string, user?: User): Promise<Response> {
    const headers = { ...JSON_TYPE, "x-csrf-token": user?.csrf_token ?? "" };
    const request = user
      ? { method: "POST", headers, body: new TextEncoder().encode("{}").buffer }
      : { method: "GET", headers: {} };
    const response = await this.#nodes
      .fetch(this.#nodes.home, path, request, AbortSignal.timeout(TIMEOUT_MS))
      .catch((error) => Promise.reject(networkError(error)));
    if (!response.ok) throw await ApiError.from(response);
    return response;
  }
}

/** Returns whether an error from `StaffSession.renew` means that the user must sign in. */
export function isSessionRefusal(error: unknown): error is ApiError {
  return error instanceof ApiError && [401, 403].includes(error.status ?? 0) && error.code !== "csrf_token_invalid";
}
