import type { RestClient, Schemas } from "@kaiwa/sdk";
import { Bell, BellOff } from "lucide";
import type { ChatContext } from "../context";
import { h, icon, memo } from "../dom";
import { language, languageChanged, t } from "../i18n";
import { keepRegistered, unregister } from "./registration";
import { registrationStore } from "./store";

/** Returns the site's subscription with this endpoint. Any other belongs to the site itself. */
async function findSubscription(endpoint: string): Promise<PushSubscription | undefined> {
  for (const { pushManager } of await navigator.serviceWorker.getRegistrations()) {
    const subscription = await pushManager.getSubscription();
    if (subscription?.endpoint === endpoint) return subscription;
  }
  return undefined;
}

async function subscribe({ key, worker }: Schemas["WebPushConfig"]): Promise<PushSubscription> {
  const registration = await navigator.serviceWorker.register(worker);
  // `serviceWorker.ready` never resolves on a page outside the worker's scope, or if the installation fails.
  const next = registration.installing ?? registration.waiting;
  while (next && !registration.active && next.state !== "redundant") {
    await new Promise((resolve) => next.addEventListener("statechange", resolve, { once: true }));
  }
  return registration.pushManager.subscribe({ userVisibleOnly: true, applicationServerKey: key });
}

/** Offers Web Push notifications, and keeps the customer's conversations subscribed once they accept. */
export function mountPush(context: ChatContext): void {
  const config = context.settings?.notifications;
  if (config && navigator.serviceWorker && "PushManager" in window && "Notification" in window) offer(context, config);
}

function offer(context: ChatContext, config: Schemas["WebPushConfig"]): void {
  const store = registrationStore(context.storageKey);
  /** Set while notifications are on. */
  let stop: (() => Promise<void>) | undefined;
  let isBusy = false;
  const button = h("button", {
    id: "notify",
    type: "button",
    className: "chip",
    onclick: () => run(stop ? disable : enable),
  });
  const row = h("div", { className: "actions shortcuts", hidden: true }, button);
  const label = memo((isOn: boolean, _language: string) =>
    button.replaceChildren(icon(isOn ? BellOff : Bell), t(isOn ? "push.disable" : "push.enable")),
  );

  function render() {
    const phase = context.conversations.get(context.current ?? "")?.phase;
    row.hidden = !phase || phase === "closed" || Notification.permission === "denied";
    label(Boolean(stop), language);
  }

  function onError(error: unknown) {
    console.warn("kaiwa: push notifications failed", error);
    context.notify(t("push.failed"));
  }

  async function run(action: () => Promise<void>) {
    if (isBusy) return;
    isBusy = true;
    await action().catch(onError);
    isBusy = false;
    render();
  }

  function register(subscription: PushSubscription, confirms: boolean) {
    const { p256dh = "", auth = "" } = subscription.toJSON().keys ?? {};
    const body = { subscription: { account: config.account, endpoint: subscription.endpoint, p256dh, auth } };
    const onRegistered = (conversation: string) => {
      store.add(conversation);
      if (confirms) context.notify(t("push.enabled"));
      confirms = false;
    };
    stop = keepRegistered(context, body, { skip: store.read()?.conversations, onRegistered, onError });
  }

  async function enable() {
    // Safari and Firefox prompt only during the click, so this comes first.
    if ((await Notification.requestPermission()) !== "granted") return context.notify(t("push.denied"));
    const subscription = await subscribe(config);
    if (context.signal.aborted) return;
    store.write({ address: subscription.endpoint, key: config.key, conversations: [] });
    register(subscription, true);
  }

  async function disable() {
    await stop?.();
    stop = undefined;
    await endPush(context.storageKey, context.http);
    context.notify();
  }

  async function resume() {
    const stored = store.read();
    const subscription = stored?.key === config.key && (await findSubscription(stored.address));
    if (subscription) register(subscription, false);
    else await endPush(context.storageKey, context.http);
  }

  context.slots.aboveComposer.append(row);
  for (const event of [context.changed, languageChanged])
    context.signal.addEventListener("abort", event.subscribe(render));
  void run(resume);
}

/** Unsubscribes this browser. With `http`, also unregisters it, so that the server can email replies instead. */
export async function endPush(storageKey: string, http?: RestClient): Promise<void> {
  const store = registrationStore(storageKey);
  const stored = store.read();
  if (!stored?.key) return;
  store.write();
  // Either step is enough to stop the notifications.
  await Promise.allSettled([
    findSubscription(stored.address).then((subscription) => subscription?.unsubscribe()),
    http && unregister(http, stored.address, stored.conversations),
  ]);
}
