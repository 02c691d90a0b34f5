import type { TokenSource } from "../types";
import type { Sender } from "./sender";

/** At most one of `apiKey`, `oauth` and `token`. Without any, only public operations work. */
export interface CredentialOptions {
  /** An API key's secret (`kaiwa_…`), or an operator's admin key. Never put it in a web page. */
  apiKey?: string;
  /** OAuth client credentials: an API key's ID and secret. `scopes` defaults to all permissions of the key. */
  oauth?: { clientId: string; clientSecret: string; scopes?: string[] };
  /** A customer's or agent's token, or a function that returns one. It is called again when the token is refused. */
  token?: string | (() => string | Promise<string>);
}

/** Returns the source of bearer tokens for `options`. Concurrent renewals share one request. */
export function tokenSource({ apiKey, oauth, token }: CredentialOptions, sender: Sender): TokenSource {
  if ([apiKey, oauth, token].filter(Boolean).length > 1)
    throw new TypeError("pass only one of apiKey, oauth and token");
  const provider = oauth ? () => requestAccessToken(oauth, sender) : apiKey || token;
  if (typeof provider !== "function") return { token: provider?.trim() };

  let current: string | undefined;
  let renewal: Promise<void> | undefined;
  const load = async () => {
    current = (await provider()).trim();
  };
  return {
    renewAhead: true,
    get token() {
      return current;
    },
    renew() {
      renewal ??= load().finally(() => {
        renewal = undefined;
      });
      return renewal;
    },
  };
}

async function requestAccessToken(oauth: NonNullable<CredentialOptions["oauth"]>, sender: Sender): Promise<string> {
  const form = new URLSearchParams({
    grant_type: "client_credentials",
    client_id: oauth.clientId,
    client_secret: oauth.clientSecret,
    ...(oauth.scopes && { scope: oauth.scopes.join(" ") }),
  });
  const request = { method: "POST", headers: { "content-type": "application/x-www-form-urlencoded" }, body: `${form}` };
  const response = await sender.send("/oauth/token", request, { isRepeatable: true });
  return (await response.json()).access_token;
}
