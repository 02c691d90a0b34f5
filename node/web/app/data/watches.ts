// Keeps queries current with the server's watches. REST is used for the first paint, and when a watch cannot answer.

import { ApiError, Emitter, type WatchItems, type WatchResult } from "@kaiwa/sdk";
import { hashKey, type Query, type QueryKey, queryOptions, useQuery } from "@tanstack/react-query";
import { useEffect, useEffectEvent } from "react";
import { getConnection, useConnectionState } from "./connection";
import { queryClient, refresh, STALE_MS } from "./queries";

/** How long a hidden tab keeps its watches, so that a glance at another tab costs nothing. */
const HIDDEN_GRACE_MS = 10_000;
/** How long a watch with `lingers` outlasts its last user. */
const LINGER_MS = 60_000;
/** How long a query waits for a watch before it asks the REST API. */
const PUSH_WAIT_MS = 3000;
/** How often a query is fetched while its watch is refused, as it is by a 1.0 node during a rolling upgrade. */
const POLL_MS = 3000;

type Params = Record<string, string>;

/** The two ways to get the data of a query. */
export interface WatchSource<Data> {
  queryKey: QueryKey;
  topic: string;
  params?: Params;
  /** Converts the topic's items. It is called once for each update. */
  read: (items: WatchItems) => Data;
  /** Gets the same data from the REST API. */
  fetch: () => Promise<Data>;
  /** Whether a page is empty without the data. The first load then does not wait for the WebSocket. */
  isUrgent?: boolean;
  /** Whether the watch outlasts a short visit to another page, unless that page watches the topic differently. */
  lingers?: boolean;
}

/** Calls `start` now, and again when the tab returns after `stop` was called because it stayed hidden. */
function whileVisible(start: () => void, stop: () => void): () => void {
  let timer: number | undefined;
  let isRunning = true;
  function pause() {
    isRunning = false;
    stop();
  }
  function check() {
    clearTimeout(timer);
    if (document.hidden) {
      timer = window.setTimeout(pause, HIDDEN_GRACE_MS);
    } else if (!isRunning) {
      isRunning = true;
      start();
    }
  }
  start();
  check();
  document.addEventListener("visibilitychange", check);
  return () => {
    document.removeEventListener("visibilitychange", check);
    clearTimeout(timer);
    stop();
  };
}

/** Emits after the watch of any query has delivered, failed or stopped. */
export const watchChanged = new Emitter();

/** The watch behind one query. It writes each update to the cache. */
class Feed<Data = unknown> {
  users = 0;
  /** The last update since the watch started on the current link. No REST response replaces it. */
  latest: { items: WatchItems; data: Data } | undefined;
  /** Whether the watch has failed, and has not delivered an update since. */
  isRefused = false;
  readonly source: WatchSource<Data>;
  close: (() => void) | undefined;
  lingerTimer: number | undefined;
  #isNew = false;
  #unwatch: (() => void) | undefined;
  #pollTimer: number | undefined;
  #wake: (() => void) | undefined;

  constructor(source: WatchSource<Data>) {
    this.source = source;
  }

  get isRunning(): boolean {
    return this.#unwatch !== undefined;
  }

  /** Restarts the watch, so that its next update includes every change that has been acknowledged. */
  start(): void {
    // Mounting starts the watch and then loads the query.
    if (this.#isNew && this.isRunning) return;
    this.#isNew = true;
    queueMicrotask(() => {
      this.#isNew = false;
    });
    this.#unwatch?.();
    this.latest = undefined;
    const { topic, params = {} } = this.source;
    this.#unwatch = getConnection().watch(topic, params, (result) => this.#receive(result));
  }

  stop(): void {
    this.#unwatch?.();
    this.#unwatch = this.latest = undefined;
    clearTimeout(this.#pollTimer);
    this.#wake?.();
    watchChanged.emit();
  }

  /** Resolves when the watch has delivered, failed or stopped, or has taken too long. */
  settled(): Promise<void> {
    if (this.latest || this.isRefused || getConnection().status === "reconnecting") return Promise.resolve();
    return new Promise((resolve) => {
      this.#wake = resolve;
      setTimeout(resolve, PUSH_WAIT_MS);
    });
  }

  #receive({ items, error }: WatchResult): void {
    const { queryKey, read } = this.source;
    const isFirstFailure = error && !this.isRefused;
    this.isRefused = Boolean(error);
    this.latest = items && { items, data: read(items) };
    clearTimeout(this.#pollTimer);
    this.#wake?.();
    watchChanged.emit();
    if (this.latest) return void queryClient.setQueryData(queryKey, this.latest.data);
    // The response has the data, or the error to show.
    const isFetching = queryClient.getQueryState(queryKey)?.fetchStatus === "fetching";
    if (isFirstFailure && !isFetching) queueMicrotask(() => refresh({ queryKey, exact: true }));
    this.#poll();
  }

  #poll(): void {
    this.#pollTimer = window.setTimeout(() => {
      const { queryKey } = this.source;
      const { data, error } = queryClient.getQueryState(queryKey) ?? {};
      // An error that replaces the data has a Retry button.
      if (error && (data === undefined || !(error instanceof ApiError && error.isTemporary))) return;
      this.#poll();
      if (!document.hidden) refresh({ queryKey, exact: true });
    }, POLL_MS);
  }
}

/** By the hash of the query key. */
const feeds = new Map<string, Feed>();
const feedOf = <Data>({ queryKey }: WatchSource<Data>) => feeds.get(hashKey(queryKey)) as Feed<Data> | undefined;

useConnectionState.subscribe(({ status }) => {
  if (status !== "connected") for (const feed of feeds.values()) feed.latest = undefined;
});

/** Returns an item from any current watch of a topic. */
export function findWatched(topic: string, key: string): unknown {
  for (const { source, latest } of feeds.values())
    if (source.topic === topic && latest?.items.has(key)) return latest.items.get(key);
  return undefined;
}

/** Returns whether a watch keeps a query current. */
export const isWatched = ({ queryHash }: Query): boolean => feeds.get(queryHash)?.latest !== undefined;

/** Converts the items of a topic's current watches again, after a change to other data that `read` uses. */
export function rereadWatched(topic: string): void {
  for (const { source, latest } of feeds.values()) {
    if (source.topic !== topic || !latest) continue;
    latest.data = source.read(latest.items);
    queryClient.setQueryData(source.queryKey, latest.data);
  }
}

/**
 * Loads a query. If it is watched, a refetch starts the watch again instead of sending a request. An update that was
 * computed before the user's own change can therefore never replace a response that was computed after it.
 */
async function load<Data>(source: WatchSource<Data>): Promise<Data> {
  const feed = feedOf(source);
  const hasData = queryClient.getQueryData(source.queryKey) !== undefined;
  if (feed?.isRunning) {
    if (hasData || feed.isRefused) feed.start();
    if (hasData || !source.isUrgent) {
      await feed.settled();
      if (feed.latest) return feed.latest.data;
    }
  }
  try {
    const data = await source.fetch();
    const pushed = feedOf(source)?.latest;
    return pushed ? pushed.data : data;
  } catch (error) {
    const pushed = feedOf(source)?.latest;
    if (pushed) return pushed.data;
    throw error;
  }
}

/** The query behind `useWatchedQuery`, for prefetching. */
export function watchedQuery<Data>(source: WatchSource<Data>) {
  return queryOptions({
    queryKey: source.queryKey,
    queryFn: () => load(source),
    staleTime: () => (feedOf(source)?.latest ? Infinity : STALE_MS),
    refetchOnWindowFocus: () => getConnection().status !== "connected",
  });
}

const subscriptionOf = ({ queryKey, params }: Pick<WatchSource<unknown>, "queryKey" | "params">) =>
  hashKey([queryKey, params]);

function discard(feed: Feed): void {
  clearTimeout(feed.lingerTimer);
  feed.close?.();
  feeds.delete(hashKey(feed.source.queryKey));
}

function acquire(source: WatchSource<unknown>): () => void {
  for (const other of feeds.values()) {
    const isLingering = other.users === 0 && other.source.topic === source.topic;
    if (isLingering && subscriptionOf(other.source) !== subscriptionOf(source)) discard(other);
  }
  const feed = feedOf(source) ?? new Feed(source);
  feeds.set(hashKey(source.queryKey), feed);
  clearTimeout(feed.lingerTimer);
  feed.close ??= whileVisible(
    () => feed.start(),
    () => feed.stop(),
  );
  feed.users++;
  return () => {
    if (--feed.users > 0) return;
    if (source.lingers && feed.latest) feed.lingerTimer = window.setTimeout(discard, LINGER_MS, feed);
    else discard(feed);
  };
}

/**
 * Returns a query that a watch keeps current while it is `enabled` and the tab is visible. Components that use one key at
 * the same time must pass the same `params`.
 */
export function useWatchedQuery<Data>(source: WatchSource<Data>, options: { enabled?: boolean; gcTime?: number } = {}) {
  const { enabled = true } = options;
  const subscription = enabled && subscriptionOf(source);
  const subscribe = useEffectEvent(() => acquire(source));
  // This comes first, so that the query finds the watch when it loads.
  useEffect(() => (subscription ? subscribe() : undefined), [subscription]);
  return useQuery({ ...watchedQuery(source), ...options });
}

/** Calls `onUpdate` with a topic's items, at first and after each change, while there are `params` and the tab is visible. */
export function useWatch(topic: string, params: Params | undefined, onUpdate: (items: WatchItems) => void): void {
  const update = useEffectEvent(onUpdate);
  const subscription = params && hashKey([topic, params]);
  const subscribe = useEffectEvent(() =>
    getConnection().watch(topic, params ?? {}, ({ items }) => items && update(items)),
  );
  useEffect(() => {
    if (!subscription) return;
    let unwatch: (() => void) | undefined;
    return whileVisible(
      () => {
        unwatch = subscribe();
      },
      () => unwatch?.(),
    );
  }, [subscription]);
}
