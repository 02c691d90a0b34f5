// The application's service worker. It starts the application while the server cannot be reached, shows push
// notifications, and opens their pages. It is the same for every version: the page fills the cache
// (`offline/application.ts`). The API, the widget and the customer's and operator's pages never pass through it.

const CACHE = { cacheName: "kaiwa:application", ignoreVary: true };
/** The `SECTIONS` of `src/app.rs` that need a signed-in user. */
const PAGES =
  /^\/($|(account|automation|companies|contacts|conversations|dialer|inbox|knowledge|live|quality|reports|search|settings|workforce)(\/|$))/;
const UNHASHED = /^\/(theme\.js|icon\.svg|icon-192\.png|manifest\.webmanifest|email-frame)$/;
/** How long a server may take to answer before the cached copy is used. */
const WAIT_MS = 3000;

self.addEventListener("install", () => self.skipWaiting());
self.addEventListener("activate", (event) => event.waitUntil(self.clients.claim()));

/** The server comes first, so that a page always has the version and the policy of a node that is up. */
async function fromServer(request, fallback) {
  const response = fetch(request);
  const late = new Promise((resolve) => setTimeout(resolve, WAIT_MS));
  const first = await Promise.race([response.catch(() => undefined), late]);
  // A proxy answers with a server error for a node that is down.
  if (first && first.status < 500) return first;
  return (await caches.match(fallback, CACHE).catch(() => undefined)) ?? response;
}

async function fromCache(request) {
  return (await caches.match(request, CACHE).catch(() => undefined)) ?? fetch(request);
}

self.addEventListener("fetch", (event) => {
  const { request } = event;
  const { origin, pathname } = new URL(request.url);
  // A request without a destination comes from a script, which calls the API or fills the cache.
  if (request.method !== "GET" || !request.destination || origin !== location.origin) return;
  if (request.mode === "navigate" && PAGES.test(pathname)) event.respondWith(fromServer(request, "/inbox"));
  else if (pathname.startsWith("/assets/")) event.respondWith(fromCache(request));
  else if (UNHASHED.test(pathname)) event.respondWith(fromServer(request, pathname));
});

self.addEventListener("push", (event) => {
  const { title, body, url, tag } = event.data.json();
  const options = { body, tag, data: url, icon: "/icon-192.png", renotify: true };
  event.waitUntil(self.registration.showNotification(title, options));
});

/** Shows `path` in an open tab, which keeps its drafts and calls, or else in a new one. */
async function show(path) {
  const tabs = await self.clients.matchAll({ type: "window", includeUncontrolled: true });
  // The customer's pages and the sign-in page share the origin, but do not listen.
  const tab = tabs.find(({ url, frameType }) => frameType === "top-level" && PAGES.test(new URL(url).pathname));
  if (!tab) return self.clients.openWindow(path);
  tab.postMessage({ type: "open", path });
  return tab.focus();
}

self.addEventListener("notificationclick", (event) => {
  event.notification.close();
  event.waitUntil(show(event.notification.data ?? "/"));
});
