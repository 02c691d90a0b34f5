const bytes = (text) => Uint8Array.from(atob(text.replaceAll("-", "+").replaceAll("_", "/")), (letter) => letter.charCodeAt(0));

const subscription = async () => (await navigator.serviceWorker.getRegistration())?.pushManager.getSubscription();

/** Whether this browser still has what `kept` says, for the key that the site has now. */
export async function holds(kept, { account, key }) {
  const { account: before, key: made_with, endpoint } = JSON.parse(kept);
  return before === account && made_with === key && Notification.permission === "granted" && endpoint === (await subscription())?.endpoint;
}

/** Ends it. What the site itself has its browser told of is left alone. */
export async function end(kept) {
  const held = await subscription();
  if (held?.endpoint === JSON.parse(kept).endpoint) await held.unsubscribe();
}

/** Where their notifications go, as the widget stores it. Fails when they do not want any. */
export async function subscribe({ account, key, worker }) {
  await navigator.serviceWorker.register(worker);
  const { pushManager } = await navigator.serviceWorker.ready;
  const given = await pushManager.subscribe({ userVisibleOnly: true, applicationServerKey: bytes(key) });
  const { endpoint, keys } = given.toJSON();
  return JSON.stringify({ account, key, endpoint, keys });
}
