import { throwIfAborted } from "../errors";
import type { TokenSource } from "../types";
import type { Limits, Sender } from "./sender";

/** At most one of `apiKey`, `oauth` and `token`. Without any, only public operations work. */
export interface CredentialOptions {
  /** An API key's secret (`kaiwa_…`), or an operator's admin key. Never put it in a web page. */
  apiKey?: string;
  /** OAuth client credentials: an API key's ID and secret. `scopes` defaults to all permissions of the key. */
  oauth?: { clientId: string; clientSecret: string; scopes?: string[] };
  /** A customer's or agent's token, or a function that returns one. It is called again when the token is refused. */
  token?: string | (() => string | Promise<string>);
}

/** A token source that renews within the limits of the call that needs the token. */
export interface Credentials extends TokenSource {
  renew?(limits?: Limits): Promise<void>;
}

/** Returns the source of bearer tokens for `options`. Concurrent renewals with the same time limits share one request. */
export function tokenSource({ apiKey, oauth, token }: CredentialOptions, sender: Sender): Credentials {
  if ([apiKey, oauth, token].filter(Boolean).length > 1)
    throw new TypeError("pass only one of apiKey, oauth and token");
  // OAuth treats an empty scope as an omitted one, which grants everything.
  if (oauth?.scopes?.every((scope) => !scope.trim()))
    throw new TypeError("scopes must not be empty: omit it to get all permissions of the key");
  const provider = oauth ? (limits?: Limits) => requestAccessToken(oauth, sender, limits) : apiKey || token;
  if (typeof provider !== "function") return { token: provider?.trim() };

  let current: string | undefined;
  const renewals = new Map<string, { done: Promise<void>; controller: AbortController; waiting: number }>();
  const load = async (limits: Limits) => {
    current = (await (oauth ? provider(limits) : provider())).trim();
  };
  return {
    renewAhead: true,
    get token() {
      return current;
    },
    async renew({ signal, timeoutMs, retryForMs } = {}) {
      throwIfAborted(signal);
      const key = oauth ? `${timeoutMs} ${retryForMs}` : "";
      let renewal = renewals.get(key);
      if (!renewal) {
        // One caller's signal must not cancel a request that others still wait for.
        const controller = new AbortController();
        renewal = { done: load({ signal: controller.signal, timeoutMs, retryForMs }), controller, waiting: 0 };
        renewals.set(key, renewal);
      }
      renewal.waiting++;
      try {
        await waitFor(renewal.done, signal);
      } finally {
        if (--renewal.waiting === 0) {
          renewals.delete(key);
          renewal.controller.abort();
        }
      }
    },
  };
}

/** Waits for `promise`, but throws as soon as `signal` is aborted. */
async function waitFor(promise: Promise<void>, signal?: AbortSignal): Promise<void> {
  await new Promise((resolve, reject) => {
    signal?.addEventListener("abort", resolve);
    promise.then(resolve, reject).finally(() => signal?.removeEventListener("abort", resolve));
  });
  throwIfAborted(signal);
}

async function requestAccessToken(
  oauth: NonNullable<CredentialOptions["oauth"]>,
  sender: Sender,
  limits?: Limits,
): Promise<string> {
  const form = new URLSearchParams({
    grant_type: "client_credentials",
    client_id: oauth.clientId,
    client_secret: oauth.clientSecret,
    ...(oauth.scopes && { scope: oauth.scopes.join(" ") }),
  });
  const request = { method: "POST", headers: { "content-type": "application/x-www-form-urlencoded" }, body: `${form}` };
  const response = await sender.send("/oauth/token", request, { ...limits, isRepeatable: true });
  return (await response.json()).access_token;
}
