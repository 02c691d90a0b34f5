// This browser's Web Push subscription. `public/sw.js` shows what arrives.

import { api, getSession, unwrap } from "@/data";
import { deviceName } from "@/data/device";
import { PUSH_KEY } from "./pushKey";

interface Owner {
  agent: string;
  device: string;
  /** Tells sessions apart. The server stops pushing when the one that subscribed ends. */
  session?: string;
}

export const canPush = "serviceWorker" in navigator && "PushManager" in window;

const sessionMark = () => getSession().csrf_token?.slice(-6);

function ownSubscription(): Owner | undefined {
  const owner: Owner | null = JSON.parse(localStorage.getItem(PUSH_KEY) ?? "null");
  return owner?.agent === getSession().agent ? owner : undefined;
}

/** Returns the ID under which this browser was added to the user's devices. */
export const ownDevice = () => ownSubscription()?.device;

async function subscribe(isNew: boolean): Promise<void> {
  const { key } = await unwrap(api.POST("/v1/me/push-key", { body: {} }));
  await navigator.serviceWorker.register("/sw.js");
  const { pushManager } = await navigator.serviceWorker.ready;
  // An earlier subscription may belong to another user or workspace, or have expired.
  if (isNew) await (await pushManager.getSubscription())?.unsubscribe();
  const subscription =
    (await pushManager.getSubscription()) ??
    (await pushManager.subscribe({ userVisibleOnly: true, applicationServerKey: key }));
  const { endpoint = "", keys: { p256dh = "", auth = "" } = {} } = subscription.toJSON();
  const body = { name: deviceName(navigator.userAgent) || location.host, endpoint, p256dh, auth };
  const { id } = await unwrap(api.POST("/v1/me/push-devices", { body }));
  const owner: Owner = { agent: getSession().agent, device: id, session: sessionMark() };
  localStorage.setItem(PUSH_KEY, JSON.stringify(owner));
}

/** Asks for the permission and subscribes. Returns `false` if the user refuses. Call it in response to a click. */
export async function enablePush(): Promise<boolean> {
  if ((await Notification.requestPermission()) !== "granted") return false;
  await subscribe(true);
  return true;
}

/** Resumes push notifications after the user has signed in again. */
export async function renewPush(): Promise<void> {
  const owner = ownSubscription();
  if (owner && owner.session !== sessionMark() && canPush && Notification.permission === "granted")
    await subscribe(false);
}

/** Stops push notifications to one of the user's devices. */
export async function removeDevice(device: string): Promise<void> {
  await unwrap(api.DELETE("/v1/me/push-devices/{device}", { params: { path: { device } } }));
  if (device !== ownDevice()) return;
  localStorage.removeItem(PUSH_KEY);
  const registration = await navigator.serviceWorker.getRegistration();
  await (await registration?.pushManager.getSubscription())?.unsubscribe();
}
