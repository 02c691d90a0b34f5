// Browsers throttle the timers of a hidden tab to one per second, but not those of its workers. Chromium throttles a
// chain of timers, in which each sets the next, to one per minute.

const callbacks = new Map<number, () => void>();
let lastId = 0;
let workerUrl: string | undefined;
let worker: Worker | null | undefined;

function fire(id: number): void {
  const callback = callbacks.get(id);
  callbacks.delete(id);
  callback?.();
}

/** Fires from a message event, which ends the chain. A widget on another site's page cannot start a worker. */
function fireUnchained(id: number): void {
  const { port1, port2 } = new MessageChannel();
  port1.onmessage = () => {
    port1.close();
    fire(id);
  };
  port2.postMessage(null);
}

/** Keeps timers punctual in a hidden tab. `url` is the bundled `timers.worker.ts`, on the page's own origin. */
export function setTimerWorker(url: string): void {
  workerUrl = url;
}

function startWorker(url: string): Worker | null {
  try {
    const started = new Worker(url, { type: "module" });
    started.onmessage = ({ data }) => fire(data);
    return started;
  } catch {
    return null; // The page's own timers still work.
  }
}

/** Calls `callback` once after `ms`. Returns a function that cancels the call. */
export function after(ms: number, callback: () => void): () => void {
  if (workerUrl && worker === undefined) worker = startWorker(workerUrl);
  const id = ++lastId;
  callbacks.set(id, callback);
  worker?.postMessage({ id, ms });
  const timer = setTimeout(() => (globalThis.document?.hidden ? fireUnchained : fire)(id), ms);
  return () => {
    callbacks.delete(id);
    clearTimeout(timer);
  };
}

/** Calls `callback` every `ms`. Returns a function that stops the calls. */
export function every(ms: number, callback: () => void): () => void {
  let cancel = after(ms, function tick() {
    cancel = after(ms, tick);
    callback();
  });
  return () => cancel();
}

/** Resolves after `ms`. */
export function sleep(ms: number): Promise<void> {
  return new Promise((resolve) => after(ms, resolve));
}

/** Returns the delay in milliseconds before retry number `attempt`: exponential backoff with full jitter, up to 3 s. */
export function backoff(attempt: number): number {
  return Math.random() * Math.min(3000, 50 * 2 ** attempt);
}
