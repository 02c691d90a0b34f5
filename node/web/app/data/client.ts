import {
  HttpClient,
  NodePool,
  readStored,
  StaffSession,
  setTimerWorker,
  type UploadOptions,
  upload,
  writeStored,
} from "@kaiwa/sdk";
import relayUrl from "../../sdk/relay.worker.ts?worker&url";
import timersUrl from "../../sdk/timers.worker.ts?worker&url";

export const TOKEN_KEY = "kaiwa:token";

/** Moves an embedder's token out of the address bar, where it could be seen or copied with a link. */
function takeTokenFromUrl(url: string): string | undefined {
  const token = new URLSearchParams(new URL(url).hash.slice(1)).get("token")?.trim();
  if (!token) return undefined;
  writeStored(TOKEN_KEY, token);
  history.replaceState(history.state, "", location.pathname + location.search);
  return token;
}

// Opening a link that differs only in its fragment does not load the page again.
addEventListener("hashchange", ({ newURL }) => takeTokenFromUrl(newURL) && location.reload());

setTimerWorker(timersUrl);

export const nodes = new NodePool(location.origin, relayUrl);
export const credential = new StaffSession(nodes, takeTokenFromUrl(location.href) ?? readStored(TOKEN_KEY));

class SessionClient extends HttpClient {
  /** After an offline start there may be no token yet, and the cookie could be someone else's by now. */
  protected override async send(request: Request): Promise<Response> {
    if (credential.user && !credential.token) await credential.renew();
    return super.send(request);
  }
}

const http = new SessionClient(nodes, credential);

/** The typed REST API. Requests fail over between nodes, and are anonymous until `loadSession` has succeeded. */
export const api = http.api;

/** Sends an untyped request, such as a download. Throws an `ApiError` unless the status is 2xx. */
export const apiFetch = (path: string, init?: RequestInit) => http.fetch(path, init);

/** Returns the URL of a path, such as a signed file link, on a node that is up. */
export const apiUrl = (path: string) => new URL(path, nodes.current).href;

/** Posts JSON of up to 64 KiB from a page that is closing. Nobody sees the response, so the caller must check later. */
export function postOnUnload(path: string, body: object, headers: Record<string, string>): void {
  fetch(apiUrl(path), {
    method: "POST",
    keepalive: true,
    headers: { ...headers, authorization: `Bearer ${credential.token}`, "content-type": "application/json" },
    body: JSON.stringify(body),
  }).catch(() => {});
}

/** Posts a file to a conversation exactly once, and returns its ID. Throws an `ApiError`. */
export const uploadFile = (conversation: string, file: File, options?: UploadOptions) =>
  upload(http, conversation, file, options);
