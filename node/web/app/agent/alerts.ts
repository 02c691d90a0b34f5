// Sounds and browser notifications, for an agent who is looking at another window.

import { sleep } from "@kaiwa/sdk";
import { create } from "zustand";
import { persist } from "zustand/middleware";

const STORAGE_KEY = "kaiwa:alert-settings";
/** The notes of each sound, in hertz. */
const SOUNDS = { ring: [660, 880], chime: [784] };

/** The alert settings of this browser. */
export const useAlertSettings = create(persist(() => ({ sound: true, desktop: true }), { name: STORAGE_KEY }));
addEventListener("storage", ({ key }) => key === STORAGE_KEY && useAlertSettings.persist.rehydrate());

let audio: AudioContext | undefined;

/** Plays a sound, unless sounds are off or one is already playing in any tab. */
export function playSound(name: keyof typeof SOUNDS): void {
  // Browsers allow sound only after the user has interacted with the page.
  if (!useAlertSettings.getState().sound || navigator.userActivation?.hasBeenActive === false) return;
  const play = () => {
    audio ??= new AudioContext();
    void audio.resume();
    for (const [index, frequency] of SOUNDS[name].entries()) {
      const [tone, volume] = [new OscillatorNode(audio, { frequency }), new GainNode(audio)];
      const start = audio.currentTime + index * 0.16;
      volume.gain.setValueAtTime(0.12, start).exponentialRampToValueAtTime(0.001, start + 0.3);
      tone.connect(volume).connect(audio.destination);
      tone.start(start);
      tone.stop(start + 0.3);
    }
    return sleep(1000);
  };
  if (navigator.locks) void navigator.locks.request("kaiwa:sound", { ifAvailable: true }, (lock) => lock && play());
  else void play();
}

/** Returns the browser's permission for notifications. */
export const notificationPermission = (): NotificationPermission => globalThis.Notification?.permission ?? "denied";

/** Asks for the permissions that the settings need. Browsers accept this only in response to a click. */
export async function enableAlerts(): Promise<void> {
  const { sound, desktop } = useAlertSettings.getState();
  if (sound) audio ??= new AudioContext();
  if (desktop && notificationPermission() === "default") await Notification.requestPermission();
}

/** Removes the push notifications with this tag from the device. */
export async function closePushed(tag: string): Promise<void> {
  const worker = await navigator.serviceWorker?.getRegistration();
  for (const notification of (await worker?.getNotifications?.({ tag })) ?? []) notification.close();
}

/** Shows a browser notification unless the page has the focus. Tabs that use the same `tag` show only one. */
export function notifyDesktop(
  title: string,
  options: { tag: string; body?: string },
  onClick?: () => void,
): Notification | undefined {
  if (!useAlertSettings.getState().desktop || document.hasFocus() || notificationPermission() !== "granted")
    return undefined;
  try {
    const notification = new Notification(title, options);
    notification.onclick = () => {
      window.focus();
      notification.close();
      onClick?.();
    };
    return notification;
  } catch {
    // Mobile browsers allow notifications only through a service worker.
    void navigator.serviceWorker?.getRegistration().then((worker) => worker?.showNotification(title, options));
    return undefined;
  }
}
