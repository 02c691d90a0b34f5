import { ApiError, backoff, isSessionRefusal, sleep } from "@kaiwa/sdk";
import { credential, nodes, TOKEN_KEY } from "./client";
import { getConnection, useInheritedRefusal } from "./connection";
import { reportActivity } from "./idle";
import { forgetUser, resumeLastUser } from "./lastUser";
import { refreshLists } from "./queries";
import { watchSettings } from "./settings";
import { observeTranscripts } from "./transcripts";
import { getSession, type Session, storageKey } from "./user";

const CLEANUP_TIMEOUT_MS = 2000;
const LOAD_FOR_MS = 15_000;
/** How long a start waits for the server before it continues as the last user. */
const PATIENCE_MS = 4000;
const RECENT_MS = 10_000;
const STRANDED_AFTER_MS = 10 * 60_000;

const otherTabs = new BroadcastChannel("kaiwa:sign-out");
let loading: Promise<Session | null> | undefined;
let refusal: ApiError | undefined;
let isSigningOut = false;
let isLeaving = false;

const signOutMessage = () => `${credential.isEmbedded}:${getSession().tenant}:${getSession().agent}`;

/**
 * Identifies the user and connects, once. Resolves to `null` if nobody is signed in. If the server cannot be reached, it
 * continues as the last user. Without one, it rejects with an `ApiError`, and can then be called again.
 */
export function loadSession(): Promise<Session | null> {
  loading ??= load().finally(() => {
    if (!credential.user) loading = undefined;
  });
  return loading;
}

async function load(): Promise<Session | null> {
  const deadline = performance.now() + LOAD_FOR_MS;
  for (let attempt = 3; !credential.user; attempt++) {
    try {
      const renewal = credential.renew();
      const isSlow = await Promise.race([renewal, sleep(PATIENCE_MS).then(() => true)]);
      if (isSlow && !resumeLastUser()) await renewal;
    } catch (error) {
      if (isSessionRefusal(error)) {
        await forgetUser();
        refusal = error;
        credential.token = undefined;
        sessionStorage.removeItem(TOKEN_KEY);
        return null;
      }
      if (resumeLastUser()) break;
      if (!(error instanceof ApiError) || performance.now() > deadline) throw error;
      await sleep(backoff(attempt));
    }
  }
  await connect();
  return getSession();
}

async function connect(): Promise<void> {
  // A refusal is reported by `ended`, and `keepFresh` repeats the check after an outage.
  const verify = () => isLeaving || credential.renew().catch(() => {});
  credential.keepFresh();
  // The module is left out of the first load. After another failure, an image keeps showing its alternative text.
  const onError = ({ target }: Event) =>
    target instanceof HTMLImageElement &&
    import("./articleImages").then((module) => module.reloadWithToken(target)).catch(() => {});
  addEventListener("error", onError, { capture: true });
  reportActivity();
  credential.ended.subscribe((error) => {
    refusal = error;
    if (isSigningOut) return;
    void leave(error.code === "user_changed" ? "/" : signInUrl(), { keepDrafts: true });
  });
  otherTabs.onmessage = ({ data }) => data === signOutMessage() && leave("/sign-in?reason=signed_out");
  addEventListener("pageshow", ({ persisted }) => persisted && verify());
  watchSettings((isFirst) => {
    // `keepFresh` eventually finds a change in the moment between loading the session and connecting.
    if (!isFirst || credential.age > RECENT_MS) void verify();
    // A watch that was refused may now be allowed.
    if (!isFirst) refreshLists();
  });

  const connection = getConnection();
  connection.statusChanged.subscribe((_, error) => error && verify());
  observeTranscripts();
  if (!credential.token) {
    connection.suspend();
    const stop = credential.renewed.subscribe(() => {
      stop();
      connection.resume();
    });
  }
  addEventListener("online", () => credential.age > STRANDED_AFTER_MS && verify());
  await connection.start();
  // The outbox repeats the messages from before a reload, as it does those of closed tabs.
  for (const { id } of connection.outbox.pending) if (id.startsWith(storageKey(""))) connection.outbox.cancel(id);
  const inherited = new Set(connection.outbox.pending.map(({ id }) => id));
  connection.outbox.settled.subscribe(({ id }, result) => {
    if (inherited.delete(id) && result instanceof ApiError) useInheritedRefusal.setState({ error: result });
  });
}

/** Returns the URL of the sign-in page, with the page to return to and the reason for signing in again. */
export function signInUrl(returnTo = location.pathname + location.search): string {
  const query = new URLSearchParams({ return_to: returnTo });
  if (credential.isEmbedded) query.set("reason", "token_rejected");
  else if (credential.user || (refusal && refusal.code !== "unauthenticated")) query.set("reason", "session_ended");
  return `/sign-in?${query}`;
}

/**
 * Returns this page's URL on another node if the token is about to expire because the node that served the page is
 * down. Only that node receives the cookie, and a token cannot renew itself.
 */
export function fallbackSignInUrl(): string | undefined {
  const isStranded = !credential.isEmbedded && credential.age > STRANDED_AFTER_MS && nodes.current !== nodes.home;
  return isStranded ? nodes.current + location.pathname + location.search : undefined;
}

/** Ends the session, and clears the user's data in all tabs. Throws an `ApiError` if the session may still be valid. */
export async function signOut(): Promise<void> {
  isSigningOut = true;
  try {
    // This much works without a connection.
    await forgetUser();
    await credential.signOut();
    otherTabs.postMessage(signOutMessage());
    await leave("/sign-in?reason=signed_out");
  } finally {
    isSigningOut = false;
  }
}

function clearWebStorage(keepDrafts: boolean): void {
  const isKept = (key: string) => keepDrafts && key.includes(":draft:");
  for (const key of Object.keys(sessionStorage))
    if (key.startsWith("kaiwa:") && !isKept(key)) sessionStorage.removeItem(key);
  if (keepDrafts) return;
  for (const key of Object.keys(localStorage)) if (key.startsWith(storageKey(""))) localStorage.removeItem(key);
}

async function deleteDatabases(): Promise<void> {
  // The browser completes a deletion once the last tab has closed the database.
  for (const { name } of await indexedDB.databases())
    if (name?.startsWith(storageKey(""))) indexedDB.deleteDatabase(name);
}

async function closeNotifications(): Promise<void> {
  const worker = await navigator.serviceWorker?.getRegistration();
  for (const notification of (await worker?.getNotifications()) ?? []) notification.close();
}

/** Loads another page, which discards everything in memory. `keepDrafts` also keeps the outbox and its files. */
async function leave(path: string, { keepDrafts = false } = {}): Promise<void> {
  if (isLeaving) return;
  isLeaving = true;
  document.body.hidden = true;
  const fallback = nodes.current;
  getConnection().close();
  let origin = nodes.home;
  const checkHome = () =>
    fetch("/sign-in", { method: "HEAD" }).catch(() => {
      origin = fallback;
    });
  const work = [forgetUser(), closeNotifications(), keepDrafts || deleteDatabases(), checkHome()];
  await Promise.race([Promise.allSettled(work), sleep(CLEANUP_TIMEOUT_MS)]);
  clearWebStorage(keepDrafts);
  // Other listeners would ask about unsaved changes, or store their state again.
  addEventListener("beforeunload", (event) => event.stopImmediatePropagation(), { capture: true });
  addEventListener("pagehide", () => clearWebStorage(keepDrafts));
  location.replace(origin + path);
}
