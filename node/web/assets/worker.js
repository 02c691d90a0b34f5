// For the service worker of a site with the widget, which names this file (docs/administrators/widget.md): shows what is answered when the customer has left the page.

self.addEventListener("push", (event) => {
  const { title, body, url, tag } = event.data.json();
  event.waitUntil(self.registration.showNotification(title, { body, tag, data: url, renotify: true }));
});

self.addEventListener("notificationclick", (event) => {
  const { notification } = event;
  notification.close();
  // Where they were, with the chat open.
  const url = new URL(notification.data ?? "/", self.location.origin);
  if (url.origin !== self.location.origin) return;
  url.hash = "kaiwa";
  event.waitUntil(self.clients.openWindow(url.href));
});
