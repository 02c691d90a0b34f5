import { Connection, type ConnectionOptions } from "./connection";
import { Emitter } from "./emitter";
import { ApiError } from "./errors";
import { after } from "./timers";
import type { ClientFrame, FrameOf, ServerFrame } from "./types";

/** A `watch` frame's ID is this plus the watch's number, which is far above the IDs of commands and requests. */
const FIRST_FRAME_ID = 2 ** 50;
const NUMBERS = 2 ** 16;

/** All items of a topic, by key. An item that has not changed keeps its identity. */
export type WatchItems = ReadonlyMap<string, unknown>;

/** The current items of a topic, or the reason for which no more updates arrive on this link. */
export type WatchResult = { items: WatchItems; error?: undefined } | { items?: undefined; error: ApiError };

interface Watch {
  number: number;
  topic: string;
  params: Record<string, string>;
  users: number;
  changed: Emitter<[WatchResult]>;
  /** The last result on the current link. */
  result?: WatchResult;
  /** The items of an update that continues in the next frame. */
  partial?: Map<string, unknown>;
  cancelRetry?: () => void;
}

const isObject = (value: unknown): value is object =>
  typeof value === "object" && value !== null && !Array.isArray(value);

/** Applies a JSON Merge Patch (RFC 7396) without changing `target`. */
function mergePatch(target: unknown, patch: unknown): unknown {
  if (!isObject(patch)) return patch;
  // Customers choose the names of attributes, and assigning to `__proto__` would not create a property.
  const merged = new Map(Object.entries(isObject(target) ? target : {}));
  for (const [name, value] of Object.entries(patch)) {
    if (value === null) merged.delete(name);
    else merged.set(name, mergePatch(merged.get(name), value));
  }
  return Object.fromEntries(merged);
}

/** A connection that can also watch topics. It is a separate class so that the widget does not contain it. */
export class WatchingConnection extends Connection {
  readonly #watches = new Map<number, Watch>();
  #lastNumber = 0;
  #closeError: ApiError | undefined;

  constructor(options: ConnectionOptions) {
    super(options);
    this.frames.subscribe((frame) => this.#receive(frame));
    this.statusChanged.subscribe((status, error) => {
      if (status === "connected") return;
      if (status === "closed") this.#closeError = error ?? new ApiError({ code: "connection_closed" });
      for (const watch of [...this.#watches.values()]) {
        watch.cancelRetry?.();
        watch.result = watch.partial = undefined;
        if (this.#closeError) this.#publish(watch, { error: this.#closeError });
      }
    });
  }

  /**
   * Calls `listener` with all of a topic's items, and again after each change, until the returned function is called.
   * Only staff can watch.
   *
   * Equal subscriptions share one watch, and a later one gets the current result at once. Every watch starts again after
   * a reconnect, even one that has failed.
   */
  watch(topic: string, params: Record<string, string>, listener: (result: WatchResult) => void): () => void {
    const watch = this.#find(topic, params) ?? this.#open(topic, params);
    // The wrapper lets one function subscribe twice.
    const unsubscribe = watch.changed.subscribe((result) => isActive && listener(result));
    let isActive = true;
    watch.users++;
    if (watch.result) listener(watch.result);
    return () => {
      if (!isActive) return;
      isActive = false;
      unsubscribe();
      if (--watch.users === 0) this.#end(watch);
    };
  }

  #find(topic: string, params: Record<string, string>): Watch | undefined {
    const text = (values: object) => JSON.stringify(Object.entries(values).sort());
    return [...this.#watches.values()].find((watch) => watch.topic === topic && text(watch.params) === text(params));
  }

  #open(topic: string, params: Record<string, string>): Watch {
    // A number is not reused soon, so that the late frames of an ended watch are never taken for a new one's.
    do this.#lastNumber = (this.#lastNumber + 1) % NUMBERS;
    while (this.#watches.has(this.#lastNumber));
    const watch: Watch = { number: this.#lastNumber, topic, params: { ...params }, users: 0, changed: new Emitter() };
    if (this.#closeError) watch.result = { error: this.#closeError };
    this.#watches.set(watch.number, watch);
    this.#transmit(watch);
    return watch;
  }

  #transmit({ number, topic, params }: Watch): void {
    const frame = { type: "watch", id: FIRST_FRAME_ID + number, watch: number, topic, params } satisfies ClientFrame;
    this.send(frame);
  }

  #end(watch: Watch): void {
    this.#watches.delete(watch.number);
    watch.cancelRetry?.();
    if (this.status !== "connected" || watch.result?.error) return;
    // This fails only if the connection is closed or the node has no watches. Neither leaves a watch behind.
    this.request({ type: "unwatch", watch: watch.number }).catch(() => {});
  }

  #receive(frame: ServerFrame): void {
    if (frame.type === "welcome") {
      for (const watch of this.#watches.values()) this.#transmit(watch);
    } else if (frame.type === "watch_update" || frame.type === "watch_ended") {
      const watch = this.#watches.get(frame.watch);
      if (watch && frame.type === "watch_update") this.#update(watch, frame);
      else if (watch && frame.type === "watch_ended") this.#publish(watch, { error: new ApiError(frame) });
    } else if (frame.type === "error") {
      const watch = this.#watches.get((frame.id ?? 0) - FIRST_FRAME_ID);
      if (!watch) return;
      if (frame.retry_after_ms == null) this.#publish(watch, { error: new ApiError(frame) });
      else watch.cancelRetry = after(frame.retry_after_ms, () => this.#transmit(watch));
    }
  }

  #update(watch: Watch, { reset, set = {}, patch = {}, remove = [], more }: FrameOf<"watch_update">): void {
    const items = reset ? new Map<string, unknown>() : (watch.partial ?? new Map(watch.result?.items));
    for (const [key, value] of Object.entries(set)) items.set(key, value);
    for (const [key, change] of Object.entries(patch)) items.set(key, mergePatch(items.get(key), change));
    for (const key of remove) items.delete(key);
    watch.partial = more ? items : undefined;
    if (!more) this.#publish(watch, { items });
  }

  #publish(watch: Watch, result: WatchResult): void {
    watch.result = result;
    watch.changed.emit(result);
  }
}
