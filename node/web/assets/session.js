// The credential of the staff pages: the session cookie, or a token that an embedding application signed.

import { after } from "/web/clock.js";
import { forgetToken, givenToken } from "/web/page.js";

const RETRY_FIRST_MS = 250;
const RETRY_MAX_MS = 5000;
const REQUEST_TIMEOUT_MS = 30000;
const CHECK_INTERVAL_MS = 5000;
const STORAGE_KEYS = /^kaiwa:\/(workspace|console|admin):/;

/** The staff pages, each with the permissions of which one is needed to open it. */
const PAGES = {
  "/inbox": ["conversations:handle"],
  "/console": ["reports:read"],
  "/admin": ["settings:read", "members:read", "security:write", "audit:read", "content:write", "blocklist:write", "data:erase"],
};

/** An error response. `status` is undefined if the server could not be reached. */
export class RequestError extends Error {
  constructor({ detail, code, status, errors = [] }) {
    super(detail);
    Object.assign(this, { code, status, errors });
  }
}

export const credential = {
  /** The response of `GET /v1/session`. */
  person: null,
  /** The current bearer token. */
  token: null,
  /** Whether the token came from the URL. Such a token cannot be renewed. */
  isEmbedded: false,
  /** Called with each new bearer token. */
  onToken: () => {},
};

export const has = (permission, person = credential.person) => person.permissions.includes(permission);
export const canOpen = (path, person = credential.person) => PAGES[path].some((permission) => has(permission, person));

/** Returns the page on which a person starts. */
export function homePage(person = credential.person) {
  const administers = ["settings:write", "members:write", "security:write"].some((permission) => has(permission, person));
  return [...(administers ? ["/admin"] : []), "/console", "/inbox", "/admin"].find((path) => canOpen(path, person)) ?? "/account";
}

/** Sends a request to the node that served the page, and returns the parsed response. Throws a `RequestError`. */
export async function request(method, path, body) {
  const headers = body ? { "content-type": "application/json" } : {};
  if (credential.isEmbedded) headers.authorization = `Bearer ${credential.token}`;
  else if (credential.person) headers["x-csrf-token"] = credential.person.csrf_token;
  let response, text;
  try {
    // Under the pages' `no-referrer` policy, some browsers send `Origin: null`, which the server refuses.
    const options = { referrerPolicy: "same-origin", signal: AbortSignal.timeout(REQUEST_TIMEOUT_MS) };
    response = await fetch(path, { method, headers, body: JSON.stringify(body), ...options });
    text = await response.text();
  } catch (error) {
    throw new RequestError({ detail: error.message });
  }
  const parsed = text && /json/.test(response.headers.get("content-type")) ? JSON.parse(text) : null;
  if (response.ok) return parsed;
  throw new RequestError({ detail: `HTTP ${response.status}`, ...parsed, status: response.status });
}

const isRefusal = ({ status, code }) => (status === 401 || status === 403) && code !== "csrf_token_invalid";
const forever = () => new Promise(() => {});

/** Repeats `attempt` until it succeeds. Only a refusal of the credential signs the person out; an outage never does. */
async function persist(attempt, onFailure) {
  for (let delay = RETRY_FIRST_MS; ; delay = Math.min(delay * 2, RETRY_MAX_MS)) {
    try {
      return await attempt();
    } catch (error) {
      if (isRefusal(error)) return returnToSignIn(error.code);
      onFailure?.();
      await new Promise((resolve) => after(delay * (0.5 + Math.random()), resolve));
    }
  }
}

/** Removes the transcripts, unsent messages and tokens that the staff pages have stored in this tab. */
export function clearCachedData() {
  for (const key of Object.keys(sessionStorage)) if (STORAGE_KEYS.test(key)) sessionStorage.removeItem(key);
}

let isLeaving = false;

function leave(url) {
  if (!isLeaving) {
    isLeaving = true;
    document.body.hidden = true;
    clearCachedData();
    // These listeners override the page's own, which would ask about unsaved changes and save its state again.
    addEventListener("beforeunload", (event) => event.stopImmediatePropagation(), { capture: true });
    addEventListener("pagehide", clearCachedData);
    location.replace(url);
  }
  return forever();
}

/** Goes to the sign-in page, which returns to this page. `code` is the reason for which the server refused. */
export function returnToSignIn(code) {
  const query = new URLSearchParams({ return_to: location.pathname + location.search });
  if (credential.isEmbedded) query.set("reason", "token_rejected");
  else if (credential.person || code !== "unauthenticated") query.set("reason", "session_ended");
  return leave(`/sign-in?${query}`);
}

async function loadPerson() {
  const [known, person] = [credential.person, await request("GET", "/v1/session")];
  // Someone else has signed in through another tab, so this page shows the wrong person's data.
  if (known && (known.tenant !== person.tenant || known.agent !== person.agent)) await leave(homePage(person));
  credential.person = person;
}

/** Resolves if the credential is still valid, and otherwise goes to the sign-in page. */
export const verify = () => persist(loadPerson);

let renewal = null;
let renewAt = 0;

/** Gets a new bearer token for the session. Concurrent calls share one request. */
export function renew(onFailure) {
  renewal ??= persist(async () => {
    await loadPerson();
    const { token } = await request("POST", "/v1/session/token", {});
    // A third of the token's 15 minutes. The rest bridges an outage of this node, the only one that gets the cookie.
    [credential.token, renewAt, renewal] = [token, Date.now() + 5 * 60000, null];
    credential.onToken(token);
    return token;
  }, onFailure);
  return renewal;
}

/** Compares wall-clock times, because timers stop while the computer sleeps. */
function keepTokenFresh() {
  if (Date.now() >= renewAt) renew();
  after(CHECK_INTERVAL_MS, keepTokenFresh);
}

let otherTabs;
const signOutMessage = () => `${credential.isEmbedded}:${credential.person.tenant}:${credential.person.agent}`;

/**
 * Resolves to `credential` once the person is known. Goes to the sign-in page if nobody is signed in, and to the person's
 * home page if they may not open this one. `onFailure` is called when an attempt fails and will be repeated.
 */
export async function authenticate({ needsToken = true, onFailure } = {}) {
  credential.token = needsToken ? givenToken() : null;
  credential.isEmbedded = Boolean(credential.token);
  if (credential.isEmbedded || !needsToken) await persist(loadPerson, onFailure);
  else await renew(onFailure).then(keepTokenFresh);
  if (location.pathname in PAGES && !canOpen(location.pathname)) {
    forgetToken();
    location.replace(credential.isEmbedded ? `${homePage()}#token=${credential.token}` : homePage());
    return forever();
  }
  otherTabs = new BroadcastChannel("kaiwa:sign-out");
  otherTabs.onmessage = ({ data }) => data === signOutMessage() && leave("/sign-in?reason=signed_out");
  addEventListener("pageshow", ({ persisted }) => persisted && verify());
  return credential;
}

/** Ends the session and clears the data of all tabs. Throws if the session may still be valid. */
export async function signOut() {
  try {
    // The CSRF token changes if the person has signed in again in another tab.
    if (!credential.isEmbedded) await loadPerson();
    await request("POST", "/v1/logout", {});
  } catch (error) {
    // An embedder's token belongs to no session, so forgetting it is all that can be done.
    if (!credential.isEmbedded && error.status !== 401) throw error;
  }
  otherTabs.postMessage(signOutMessage());
  return leave("/sign-in?reason=signed_out");
}

/** Makes a link to another staff page pass on an embedder's token. The token is not in `href`, which may be copied. */
export function withCredential(link) {
  if (!credential.isEmbedded) return link;
  link.onclick = (event) => {
    event.preventDefault();
    open(`${link.href}#token=${credential.token}`, "_blank", "noopener");
  };
  return link;
}
