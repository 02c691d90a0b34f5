import { afterEach, beforeEach, describe, expect, test, vi } from "vitest";
import { ApiError, Connection, NodePool, type TokenSource, WatchingConnection } from "./index";

type Frame = Record<string, unknown>;

/** The server's end of a WebSocket. */
class FakeSocket {
  static all: FakeSocket[] = [];
  frames: Frame[] = [];
  onopen?: () => void;
  onclose?: () => void;
  onmessage?: (event: { data: string }) => void;

  constructor(readonly url: string) {
    FakeSocket.all.push(this);
  }
  send = (text: string) => this.frames.push(JSON.parse(text));
  close = vi.fn();
  push = (frame: Frame) => this.onmessage?.({ data: JSON.stringify(frame) });
  sent = (type: string) => this.frames.filter((frame) => frame.type === type);
}

const locks = new Set<string>();
const pass = (ms: number) => vi.advanceTimersByTimeAsync(ms);
const newest = () => FakeSocket.all.at(-1) as FakeSocket;
const message = (text: string, conversation = "c") => ({ type: "message", conversation, body: { text } }) as const;
const entry = (seq: number, content: Frame = { kind: "note", body: { text: "secret" } }) => ({
  type: "entry",
  conversation: "c",
  seq,
  prev: seq - 1,
  content,
});

function welcome() {
  newest().onopen?.();
  newest().push({ type: "welcome", at_ms: Date.now(), ping_ms: 4000, nodes: ["http://a", "ws://b/v1/ws", "c"] });
  return newest();
}

async function start(tokens: TokenSource = { token: "t" }) {
  const connection = new Connection({ nodes: new NodePool("http://a"), tokens, storageKey: "test" });
  await connection.start();
  return connection;
}

const connect = async () => [await start(), welcome()] as const;

async function failOver() {
  newest().onclose?.();
  await pass(100);
  return welcome();
}

beforeEach(() => {
  FakeSocket.all = [];
  locks.clear();
  const stored = new Map<string, string>();
  const page = new EventTarget();
  const request = async (name: string, _options: unknown, hold: (lock: object) => Promise<void>) => {
    if (locks.has(name)) throw new Error("timed out");
    locks.add(name);
    await hold({});
    locks.delete(name);
  };
  vi.useFakeTimers();
  vi.stubGlobal("fetch", () => Promise.reject(new TypeError("offline")));
  vi.stubGlobal("WebSocket", FakeSocket);
  vi.stubGlobal("navigator", { locks: { request } });
  vi.stubGlobal("document", new EventTarget());
  vi.stubGlobal("addEventListener", page.addEventListener.bind(page));
  vi.stubGlobal("dispatchEvent", page.dispatchEvent.bind(page));
  vi.stubGlobal("sessionStorage", {
    getItem: stored.get.bind(stored),
    setItem: stored.set.bind(stored),
    removeItem: stored.delete.bind(stored),
  });
});

afterEach(() => {
  vi.useRealTimers();
  vi.unstubAllGlobals();
});

test("resends an unanswered command to the next node under the same key", async () => {
  const [connection, first] = await connect();
  const result = connection.command(message("hi"));
  const second = await failOver();
  expect(second.url).toBe("ws://b/v1/ws");
  expect(second.frames).toEqual(first.frames);
  second.push({ type: "ack", id: 1, seq: 7 });
  expect(await result).toMatchObject({ seq: 7 });
  expect((await failOver()).sent("message")).toEqual([]);
});

test("keeps a conversation's order through retries without blocking other conversations", async () => {
  const [connection, socket] = await connect();
  const refused = connection.command(message("1"));
  void connection.command(message("2"));
  void connection.command(message("other", "d"));
  socket.push({ type: "error", id: 1, code: "no_leader", retry_after_ms: 200 });
  await pass(200);
  socket.push({ type: "error", id: 1, code: "stale_epoch" });
  await expect(refused).rejects.toMatchObject({ code: "stale_epoch" });
  expect(socket.sent("message")).toMatchObject([message("1"), message("other", "d"), message("1"), message("2")]);
});

test("read receipts and messages do not wait for each other", async () => {
  const [connection, socket] = await connect();
  void connection.request({ type: "read", conversation: "c", seq: 1 });
  void connection.command(message("hi"));
  void connection.request({ type: "read", conversation: "c", seq: 2 });
  expect(socket.frames.slice(-3)).toMatchObject([{ seq: 1 }, message("hi"), { seq: 2 }]);
});

test("stays within the results that the cluster retains", async () => {
  const [connection, socket] = await connect();
  for (let id = 1; id <= 60; id++) void connection.command(message("hi", `c${id}`));
  for (let id = 2; id <= 48; id++) socket.push({ type: "ack", id });
  expect(socket.sent("message")).toHaveLength(48);
  socket.push({ type: "ack", id: 1 });
  expect(socket.sent("message")).toHaveLength(60);
});

test("a reloaded page continues the previous page's commands", async () => {
  const [connection, before] = await connect();
  void connection.command(message("1"));
  void connection.command(message("2"));
  dispatchEvent(new Event("pagehide"));
  await pass(0);
  const [, after] = await connect();
  expect(after.frames).toEqual(before.frames);
  after.push({ type: "ack", id: 1 });
  expect(after.frames.at(-1)).toMatchObject({ ...message("2"), number: 2 });
});

test("a duplicated tab takes neither the instance nor the commands", async () => {
  const [connection, original] = await connect();
  void connection.command(message("1"));
  const [, duplicate] = await connect();
  expect(duplicate.frames[0]?.instance).not.toBe(original.frames[0]?.instance);
  expect(duplicate.sent("message")).toEqual([]);
});

test("a cached page cannot reclaim an instance that another page has used", async () => {
  const [cached] = await connect();
  cached.outbox.release();
  await pass(0);
  expect(await cached.outbox.reclaim()).toBe(true);
  cached.outbox.release();
  await pass(0);
  const [next] = await connect();
  void next.command(message("1"));
  next.outbox.release();
  await pass(0);
  expect(await cached.outbox.reclaim()).toBe(false);
});

test("rejects a command that cannot fit in a frame", async () => {
  const [connection, socket] = await connect();
  await expect(connection.command(message("あ".repeat(400_000)))).rejects.toMatchObject({ code: "too_large" });
  expect(socket.sent("message")).toEqual([]);
});

test("drops duplicate entries, repairs a gap once, and resumes from its cursor", async () => {
  const [connection, socket] = await connect();
  for (const seq of [1, 1, 3, 4, 2, 3]) socket.push(entry(seq));
  expect(socket.sent("follow")).toMatchObject([{ cursor: 1 }]);
  expect(connection.transcripts.get("c").entries.map(({ seq }) => seq)).toEqual([1, 2, 3]);
  expect((await failOver()).frames[0]).toMatchObject({ resume: { conversations: { c: 3 } } });
});

test("keeps no copy of redacted text", async () => {
  const [connection, socket] = await connect();
  socket.push(entry(1));
  socket.push(entry(2, { kind: "redacted", of: 1, replacement: { text: "still secret" } }));
  socket.push(entry(3, { kind: "redacted", of: 1, replacement: { text: "***" } }));
  expect(JSON.stringify(connection.transcripts.get("c"))).not.toContain("secret");
});

test("evicts old transcripts, but not those that are assigned or in use", async () => {
  const [{ transcripts }, socket] = await connect();
  socket.push({ type: "assigned", agent_seq: 1, conversation: "mine" });
  transcripts.follow("mine")();
  transcripts.follow("open");
  for (let index = 0; index < 300; index++) transcripts.follow(`c${index}`)();
  expect(Object.keys(transcripts.cursors())).toHaveLength(22);
  expect(transcripts.cursors()).toMatchObject({ mine: 0, open: 0, c299: 0 });
  expect(socket.sent("unfollow")).toHaveLength(280);
});

describe("an assigned conversation", () => {
  async function openAssigned() {
    const [{ transcripts }, socket] = await connect();
    socket.push({ type: "assigned", agent_seq: 1, conversation: "c" });
    const release = transcripts.follow("c");
    socket.push({ type: "ack", id: socket.sent("follow")[0]?.id });
    await pass(0);
    return { transcripts, socket, release };
  }

  test("is followed once per link, however often it is opened", async () => {
    const { transcripts, socket, release } = await openAssigned();
    release();
    transcripts.follow("c")();
    expect(socket.sent("follow")).toHaveLength(1);
    const second = await failOver();
    expect(transcripts.get("c").isFollowed).toBe(false);
    transcripts.follow("c");
    expect(second.sent("follow")).toHaveLength(1);
  });

  test.each([
    [{ type: "unassigned", reason: "closed" }, 1],
    [{ type: "wrap_up_ended" }, 1],
    [{ type: "unassigned", reason: "transferred" }, 2],
    [{ type: "left_as", reason: "removed" }, 2],
    [{ type: "left_as", reason: "became_assignee" }, 1],
  ])("has been followed after %j %i times", async (frame, count) => {
    const { socket } = await openAssigned();
    socket.push({ ...frame, agent_seq: 2, conversation: "c" });
    expect(socket.sent("follow")).toHaveLength(count);
  });

  test("is followed again when it is opened after its close", async () => {
    const { transcripts, socket, release } = await openAssigned();
    socket.push({ type: "unassigned", agent_seq: 2, conversation: "c", reason: "closed" });
    release();
    transcripts.follow("c");
    expect(socket.sent("follow")).toHaveLength(2);
  });

  test("is followed again when access returns", async () => {
    const { transcripts, socket } = await openAssigned();
    socket.push({ type: "following_ended", conversation: "c" });
    expect(transcripts.get("c").isFollowed).toBe(false);
    socket.push({ type: "conversation", conversation: "c" });
    expect(socket.sent("follow")).toHaveLength(2);
  });
});

test("emits each notification once, and snapshots whole", async () => {
  const [connection, socket] = await connect();
  const seen: unknown[] = [];
  connection.frames.subscribe((frame) => seen.push(frame));
  for (const agent_seq of [1, 1]) socket.push({ type: "mentioned", agent_seq });
  socket.push({ type: "snapshot_part", conversations: [{ number: 1 }] });
  socket.push({ type: "snapshot", agent_seq: 1, conversations: [{ number: 2 }] });
  expect(seen).toMatchObject([{ type: "mentioned" }, { conversations: [{ number: 1 }, { number: 2 }] }]);
});

test("leaves a node only after an unanswered ping", async () => {
  const [connection, socket] = await connect();
  vi.setSystemTime(Date.now() + 3_600_000);
  await pass(500);
  expect(socket.sent("ping")).toHaveLength(1);
  socket.push({ type: "pong" });
  await pass(9000);
  expect(connection.status).toBe("connected");
  await pass(2500);
  expect(newest().url).toBe("ws://b/v1/ws");
});

test("moves to the node that a draining node names", async () => {
  const [, socket] = await connect();
  socket.push({ type: "drain", url: "http://d", after_ms: 1000 });
  await pass(900);
  expect(socket.close).not.toHaveBeenCalled();
  await pass(200);
  expect(newest().url).toBe("ws://d/v1/ws");
});

test("a frozen page stays disconnected until it resumes", async () => {
  const [, socket] = await connect();
  document.dispatchEvent(new Event("freeze"));
  await pass(60_000);
  expect(socket.close).toHaveBeenCalled();
  expect(FakeSocket.all).toHaveLength(1);
  document.dispatchEvent(new Event("resume"));
  expect(FakeSocket.all).toHaveLength(2);
});

test("survives an outage during token renewal, but closes on a refusal", async () => {
  const renew = vi
    .fn()
    .mockRejectedValueOnce(new ApiError({ code: "network" }))
    .mockRejectedValue(new ApiError({ code: "session_expired", status: 401 }));
  const connection = await start({ token: "old", renew });
  const result = connection.command(message("hi"));
  newest().push({ type: "error", code: "token_expired" });
  await pass(200);
  expect(FakeSocket.all).toHaveLength(2);
  newest().push({ type: "error", code: "token_expired" });
  await expect(result).rejects.toMatchObject({ code: "session_expired" });
  expect(connection.status).toBe("closed");
});

test("a detached connection leaves its commands to the next one, also without Web Locks", async () => {
  vi.stubGlobal("navigator", {});
  const [connection, before] = await connect();
  void connection.command(message("1"));
  connection.detach();
  const [, after] = await connect();
  expect(after.frames).toEqual(before.frames);
});

test("page events do not wake a suspended connection", async () => {
  const [connection] = await connect();
  connection.suspend();
  dispatchEvent(new Event("online"));
  await pass(60_000);
  expect(FakeSocket.all).toHaveLength(1);
  connection.resume();
  expect(FakeSocket.all).toHaveLength(2);
});

test("keeps the server's time when the local clock is set back", async () => {
  const [connection, socket] = await connect();
  const at_ms = Date.now();
  vi.setSystemTime(at_ms - 3_600_000);
  await pass(500);
  expect(socket.sent("ping")).toHaveLength(1);
  socket.push({ type: "pong", at_ms });
  expect(connection.now()).toBe(at_ms);
});

test("renews a token ahead of its expiry on the server's clock", async () => {
  const renew = vi.fn(async () => {});
  await start({ token: "t", renew, renewAhead: true });
  newest().push({ type: "welcome", at_ms: 1000, expires_at_ms: 6000, nodes: [] });
  await pass(3900);
  expect(renew).not.toHaveBeenCalled();
  await pass(200);
  expect(renew).toHaveBeenCalledOnce();
});

/** Fakes a node's HTTP transport. Its stream delivers one event and then stalls. Returns the kinds of requests. */
function serveHttp() {
  const requests: string[] = [];
  vi.stubGlobal("fetch", async (url: string, { method, body, signal }: RequestInit) => {
    if (method === "GET" || url.endsWith("/send")) return new Response(null, { status: 204 });
    const { type, wait } = JSON.parse(String(body));
    requests.push(type ?? (wait === undefined ? "stream" : "poll"));
    if (type) return Response.json({ connection: "1.1", cursor: 1, frames: [{ type: "welcome", nodes: [] }] });
    if (wait !== undefined)
      return wait ? new Promise(() => {}) : Response.json({ cursor: 2, frames: [{ type: "ping" }] });
    const start = (stream: ReadableStreamDefaultController) => {
      for (const part of ['data: {"cursor":1,', '"frames":[]}\n\n']) stream.enqueue(new TextEncoder().encode(part));
      signal?.addEventListener("abort", () => stream.error(signal.reason));
    };
    return new Response(new ReadableStream({ start }));
  });
  return requests;
}

async function fallBack() {
  await import("./fallback");
  const requests = serveHttp();
  const connection = await start();
  newest().onopen?.(); // The proxy accepts the upgrade, but drops all frames.
  await pass(3500);
  await vi.waitUntil(() => connection.transport === "sse");
  return [connection, requests] as const;
}

test("an outage does not change the transport", async () => {
  await import("./fallback");
  const fetch = vi.fn(async (_url: string, _request: RequestInit) => new Response("Bad Gateway", { status: 502 }));
  vi.stubGlobal("fetch", fetch);
  const connection = await start();
  await pass(60_000);
  expect(new Set(fetch.mock.calls.map(([, { method }]) => method))).toEqual(new Set(["GET"]));
  connection.resume();
  welcome();
  expect(connection.transport).toBe("websocket");
});

test("a stream that stalls is continued by polling, and the next page polls at once", async () => {
  const [connection, requests] = await fallBack();
  await pass(6000);
  await vi.waitFor(() => expect(requests).toEqual(["hello", "stream", "poll", "poll"]));
  connection.detach();
  FakeSocket.all = [];
  await start();
  await vi.waitFor(() => expect(requests.slice(4)).toEqual(["hello", "poll"]));
  expect(FakeSocket.all).toEqual([]);
});

test("returns to WebSockets only when one delivers a frame", async () => {
  const [connection] = await fallBack();
  await pass(2000);
  newest().onopen?.();
  expect(connection.transport).toBe("sse");
  newest().push({ type: "error", code: "hello_expected" });
  welcome();
  expect(connection.transport).toBe("websocket");
});

test("a new timeline replaces the entries whose sequence numbers were reused", async () => {
  const connection = await start();
  const texts = [];
  for (const [timeline, text] of [
    [0, "lost"],
    [0, "duplicate"],
    [1, "new"],
  ]) {
    newest().onopen?.();
    newest().push({ type: "welcome", at_ms: Date.now(), nodes: [], timeline });
    newest().push(entry(1, { kind: "note", body: { text } }));
    texts.push(connection.transcripts.get("c").entries[0]?.content);
    newest().onclose?.();
    await pass(100);
  }
  expect(texts).toMatchObject(["lost", "lost", "new"].map((text) => ({ body: { text } })));
  expect(welcome().sent("hello")).toMatchObject([{ resume: { timeline: 1 } }]);
});

describe("a watch", () => {
  const update = (watch: number, change: Frame) => newest().push({ type: "watch_update", watch, ...change });

  async function startWatching() {
    const options = { nodes: new NodePool("http://a"), tokens: { token: "t" }, storageKey: "test" };
    const connection = new WatchingConnection(options);
    await connection.start();
    /** Subscribes, and collects each result as an object of items or an error code. */
    function watch(topic: string, params = {}) {
      const results: unknown[] = [];
      const stop = connection.watch(topic, params, ({ items, error }) =>
        results.push(items ? Object.fromEntries(items) : error.code),
      );
      return { results, stop };
    }
    return { connection, watch };
  }

  test("reports all items after each complete update", async () => {
    const { results } = (await startWatching()).watch("views");
    expect(welcome().sent("watch")).toMatchObject([{ watch: 1, topic: "views" }]);
    update(1, { reset: true, set: { a: 1 }, more: true });
    update(1, { set: { b: 2 } });
    update(1, { remove: ["a"], more: true });
    update(1, { set: { b: 3 } });
    update(1, { reset: true });
    expect(results).toEqual([{ a: 1, b: 2 }, { b: 3 }, {}]);
  });

  test("merges patches into copies of its items", async () => {
    const { results } = (await startWatching()).watch("conversations");
    welcome();
    const row = { tags: ["a", "b"], team: "x", preview: { text: "hi", at_ms: 1 }, sla: 0, fields: {} };
    update(1, { reset: true, set: { row, other: {}, count: 1 } });
    const fields = JSON.parse('{"__proto__":{"a":1}}');
    const change = { tags: ["c"], team: null, preview: { at_ms: 2 }, sla: { due: 3, met: null }, fields };
    update(1, { patch: { row: change, count: 2 } });
    const [before, after] = results as Record<string, unknown>[];
    expect(before).toEqual({ row, other: {}, count: 1 });
    const merged = { tags: ["c"], preview: { text: "hi", at_ms: 2 }, sla: { due: 3 }, fields };
    expect(JSON.stringify(after)).toBe(JSON.stringify({ row: merged, other: {}, count: 2 }));
    expect(after?.other).toBe(before?.other);
  });

  test("is shared by equal subscribers, and ends with the last one", async () => {
    const { watch } = await startWatching();
    const socket = welcome();
    const first = watch("conversations", { status: "open", limit: "5" });
    update(1, { reset: true, set: { a: 1 } });
    const second = watch("conversations", { limit: "5", status: "open" });
    watch("conversations", { limit: "6", status: "open" });
    expect(socket.sent("watch")).toMatchObject([{ watch: 1 }, { watch: 2, params: { limit: "6" } }]);
    first.stop();
    first.stop();
    update(1, { set: { a: 2 } });
    expect([first.results, second.results]).toEqual([[{ a: 1 }], [{ a: 1 }, { a: 2 }]]);
    expect(socket.sent("unwatch")).toEqual([]);
    second.stop();
    expect(socket.sent("unwatch")).toMatchObject([{ watch: 1 }]);
  });

  test("that starts again ignores the late updates of its predecessor", async () => {
    const { watch } = await startWatching();
    welcome();
    watch("views").stop();
    const { results } = watch("views");
    update(1, { reset: true, set: { mine: 1 } });
    update(2, { reset: true, set: { mine: 0 } });
    expect(results).toEqual([{ mine: 0 }]);
  });

  test("starts again on the next node, without the items of the last one", async () => {
    const { watch } = await startWatching();
    const first = watch("views");
    const socket = welcome();
    update(1, { reset: true, set: { a: 1 } });
    update(1, { set: { b: 2 }, more: true });
    expect((await failOver()).sent("watch")).toEqual(socket.sent("watch"));
    const second = watch("views");
    update(1, { reset: true, set: { c: 3 } });
    expect([first.results, second.results]).toEqual([[{ a: 1 }, { c: 3 }], [{ c: 3 }]]);
  });

  test("is repeated after a temporary refusal, unless it has ended", async () => {
    const { watch } = await startWatching();
    const socket = welcome();
    const [kept, ended] = [watch("views"), watch("presence")];
    for (const { id } of socket.sent("watch"))
      socket.push({ type: "error", id, code: "overloaded", retry_after_ms: 9 });
    ended.stop();
    await pass(10);
    expect(socket.sent("watch").map(({ topic }) => topic)).toEqual(["views", "presence", "views"]);
    expect(kept.results).toEqual([]);
  });

  test("reports a refusal, a failure and a closed connection", async () => {
    const { connection, watch } = await startWatching();
    const socket = welcome();
    const [refused, failed] = [watch("weather"), watch("wallboard")];
    socket.push({ type: "error", id: socket.sent("watch")[0]?.id, code: "unknown_topic" });
    socket.push({ type: "watch_ended", watch: 2, code: "forbidden", detail: "no" });
    expect([refused.results, failed.results]).toEqual([["unknown_topic"], ["forbidden"]]);
    expect((await failOver()).sent("watch")).toHaveLength(2);
    connection.close();
    expect(failed.results).toEqual(["forbidden", "connection_closed"]);
    expect(watch("views").results).toEqual(["connection_closed"]);
  });
});
