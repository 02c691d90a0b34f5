// The application's service worker. It shows push notifications, and opens their pages.

self.addEventListener("install", () => self.skipWaiting());

self.addEventListener("push", (event) => {
  const { title, body, url, tag } = event.data.json();
  const options = { body, tag, data: url, icon: "/icon-192.png", renotify: true };
  event.waitUntil(self.registration.showNotification(title, options));
});

/** Shows `path` in an open tab, which keeps its drafts and calls, or else in a new one. */
async function show(path) {
  const tabs = await self.clients.matchAll({ type: "window", includeUncontrolled: true });
  // The customer's pages and the sign-in page share the origin, but do not listen.
  const tab = tabs.find(
    ({ url, frameType }) =>
      frameType === "top-level" && !/^\/(chat|help|sign-in|survey|try|v1|web)\b/.test(new URL(url).pathname),
  );
  if (!tab) return self.clients.openWindow(path);
  tab.postMessage({ type: "open", path });
  return tab.focus();
}

self.addEventListener("notificationclick", (event) => {
  event.notification.close();
  event.waitUntil(show(event.notification.data ?? "/"));
});
