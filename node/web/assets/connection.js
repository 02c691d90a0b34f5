import { after } from "/web/clock.js";

const VERSION = 1;
const PROTOCOLS = ["kaiwa.v1"];
const SPAN_MAX = 48; // numbers between the oldest without an answer and the next: within the cluster's memory
const CONNECT_MS = 3000;
const TICK_MS = 500;
const ASK_MS = 6000; // a silence after which the node is asked; it asks this page more often
const ANSWER_MS = 4000;
const ANSWER_LOOKED_AT_MS = 2000; // the same, when somebody has just come back to the page
const SILENCE_MS = 10000;
const PAUSE_FIRST_MS = 50;
const PAUSE_MAX_MS = 3000;
const ENTRIES_KEPT = 300;
const COMMAND_MAX_BYTES = 2 ** 20 - 256; // a frame has 1 MiB

/** A storage key for the token's bearer. Only the node verifies it. */
function bearer(token) {
  try {
    const payload = token.split(".")[1].replaceAll("-", "+").replaceAll("_", "/");
    const { tenant, role, sub } = JSON.parse(atob(payload));
    return `${tenant}/${role}/${sub}`;
  } catch {
    return "unknown";
  }
}

/** A node, with or without scheme and path: its socket. */
function endpoint(node) {
  const [, scheme, rest] = /^(?:(\w+):\/\/)?([^/]+)/.exec(node.trim()) ?? [];
  if (!rest) return null;
  const secure = scheme ? scheme === "https" || scheme === "wss" : location.protocol === "https:";
  return `${secure ? "wss" : "ws"}://${rest}/v1/ws`;
}

function load(key) {
  try {
    return JSON.parse(sessionStorage.getItem(key));
  } catch {
    return null;
  }
}

/** How to give the instance back, if this page alone uses it now. A duplicated tab copies the storage of the first. */
async function alone(name) {
  if (!navigator.locks) return performance.getEntriesByType("navigation")[0]?.type === "reload" ? () => {} : null;
  return new Promise((done) => {
    const patience = new AbortController();
    setTimeout(() => patience.abort(), 700); // the page before a reload may still be going
    navigator.locks
      .request(name, { signal: patience.signal }, () => {
        return new Promise((giveBack) => done(giveBack)); // until the page is left
      })
      .catch(() => done(null));
  });
}

/** A socket that a worker holds (`socket.js`), as far as it is used here. */
class DistantSocket {
  constructor(worker, url) {
    const { port1, port2 } = new MessageChannel();
    this.port = port1;
    this.readyState = WebSocket.CONNECTING;
    port1.onmessage = ({ data: { type, ...event } }) => {
      this.readyState = type === "close" ? WebSocket.CLOSED : WebSocket.OPEN;
      this[`on${type}`]?.(event);
    };
    worker.postMessage({ url, protocols: PROTOCOLS }, [port2]);
  }

  send(text) {
    this.port.postMessage(text);
  }

  close() {
    this.port.postMessage(null);
  }
}

export class Connection {
  constructor(token, on, { home = location.origin, place = location.pathname } = {}) {
    this.token = token;
    this.on = on;
    this.node = home; // for REST: the last that has greeted, and that the page may call
    this.urls = [endpoint(home)]; // the others come with the welcome
    this.isGuest = home !== location.origin; // on a page of others: its own policy says where sockets may go
    this.late = null; // those of them that joined after the page was loaded
    this.worker = null; // may connect to these
    this.at = 0;
    this.key = `kaiwa:${place}:${bearer(token)}`;
    this.failures = 0;
    this.socket = null;
    this.clockOffset = 0;
    this.waiting = []; // commands without a number
    this.out = new Map(); // number → { frame, repeatAt }
    this.busy = new Set(); // conversations with a command out
    this.settle = new Map(); // command → { resolve, reject }
    this.entries = new Map(); // conversation → entries, in order
    this.agentSeq = undefined;
    this.wanted = new Set();
  }

  /** Begins; never ends, unless the token is refused. */
  async start() {
    const stored = load(this.key);
    this.giveBack = stored && (await alone(`${this.key}:${stored.instance}`));
    if (this.giveBack) {
      this.instance = stored.instance;
      this.nextNumber = stored.nextNumber;
      for (const { number, frame } of stored.commands) {
        const command = { ...frame };
        if (number) {
          this.out.set(number, { frame: command, repeatAt: 0 });
          this.busy.add(lane(command));
        } else {
          this.waiting.push(command);
        }
      }
      for (const [conversation, entries] of load(`${this.key}:entries`) ?? []) this.entries.set(conversation, entries);
      this.agentSeq = stored.agentSeq;
    } else {
      const [high, low] = crypto.getRandomValues(new Uint32Array(2));
      this.instance = (high & 0x1fffff) * 2 ** 32 + low;
      this.nextNumber = 1;
      this.giveBack = await alone(`${this.key}:${this.instance}`);
    }
    this.save();
    addEventListener("pagehide", () => this.left());
    addEventListener("pageshow", ({ persisted }) => persisted && this.returned());
    document.addEventListener("freeze", () => this.sleep());
    document.addEventListener("resume", () => this.wake());
    document.addEventListener("visibilitychange", () => document.hidden || this.wake());
    addEventListener("online", () => this.wake());
    this.tick();
    this.connect();
  }

  // ---- leaving and coming back

  /** The page is left, but may be kept for the Back button. */
  left() {
    this.saveEntries();
    this.record ??= sessionStorage.getItem(this.key);
    this.giveBack?.();
    this.sleep();
  }

  /** The browser had kept the page. Who went on with the instance meanwhile has given its numbers away: then everything is read again. */
  async returned() {
    const { record } = this;
    this.giveBack = navigator.locks ? await alone(`${this.key}:${this.instance}`) : () => {};
    if (!this.giveBack || sessionStorage.getItem(this.key) !== record) return this.on.outdated ? this.on.outdated() : location.reload();
    this.record = undefined;
    return this.wake();
  }

  /** For good, by this page's own wish. */
  end() {
    this.ended = true;
    this.left();
  }

  /** The page does not run from now on: to the node its socket would look open, and take messages that nobody sees. */
  sleep() {
    this.asleep = true;
    this.hangUp();
    if (!this.ended) this.on.status("connecting");
  }

  /** The page or the network is back: check the connection now. */
  wake() {
    if (this.ended || this.record !== undefined) return;
    this.asleep = false;
    if (!this.socket) return this.connect();
    this.look();
    if (this.greeted) this.ask(ANSWER_LOOKED_AT_MS);
  }

  // ---- what pages use

  now() {
    return Date.now() + this.clockOffset;
  }

  /** Sends a command, now or when it can be; the promise is its acknowledgement. Not fulfilled across a reload. */
  command(frame) {
    const command = { ...frame };
    if (new Blob([JSON.stringify(frame)]).size > COMMAND_MAX_BYTES) {
      // A node would close the connection, each time anew.
      const refusal = { type: "error", code: "too_large", detail: "This is too long to be sent" };
      this.on.settled?.(command, refusal);
      return Promise.reject(refusal);
    }
    const promise = new Promise((resolve, reject) => this.settle.set(command, { resolve, reject }));
    this.waiting.push(command);
    this.save();
    this.pump();
    return promise;
  }

  /** Says what need not arrive. */
  say(frame) {
    if (frame.type === "follow") this.wanted.add(frame.conversation);
    this.write(0, frame);
  }

  /** Commands without an acknowledgement, oldest first. */
  pending() {
    return [...[...this.out.values()].map(({ frame }) => frame), ...this.waiting];
  }

  /** Stops retrying the unacknowledged commands of one type, and returns them, oldest first. */
  withdraw(type) {
    const withdrawn = this.pending().filter((command) => command.type === type);
    this.waiting = this.waiting.filter((command) => command.type !== type);
    for (const [number, { frame }] of this.out) {
      if (frame.type !== type) continue;
      this.out.delete(number);
      this.busy.delete(lane(frame));
    }
    this.save();
    return withdrawn;
  }

  entriesOf(conversation) {
    return this.entries.get(conversation) ?? [];
  }

  forget(conversation) {
    this.wanted.delete(conversation);
    this.entries.delete(conversation);
    this.saveSoon();
  }

  // ---- connecting

  connect() {
    this.callOff?.();
    if (this.asleep || this.ended || this.socket) return;
    const url = this.urls[this.at % this.urls.length];
    const socket = this.late?.has(url) && !this.isGuest ? new DistantSocket(this.worker ?? this.fetchWorker(), url) : new WebSocket(url, PROTOCOLS);
    this.socket = socket;
    this.greeted = false;
    this.beganAt = performance.now();
    this.asksUs = false;
    this.heard();
    socket.onopen = () => {
      const conversations = {};
      for (const [conversation, entries] of this.entries) {
        const last = entries.at(-1);
        if (last) conversations[conversation] = last.seq;
      }
      this.greetedWith = this.token;
      this.send(0, {
        type: "hello",
        token: this.token,
        instance: this.instance,
        resume: { conversations, ...(this.agentSeq === undefined ? {} : { agent_seq: this.agentSeq }) },
      });
    };
    socket.onmessage = ({ data }) => {
      if (this.socket !== socket) return;
      this.heard();
      this.received(JSON.parse(data));
    };
    socket.onclose = ({ code, reason }) => {
      if (this.socket === socket) this.lost(code === 1008 && reason === "token_expired" ? reason : null);
    };
  }

  lost(final) {
    this.hangUp();
    if (final) return this.refuse(final, "The token has ended.");
    this.failures = this.greeted ? 0 : this.failures + 1;
    // Who was told where to go (or that this node goes) has chosen the next already.
    if (!this.leaving) this.at += 1;
    const rounds = Math.floor(this.failures / this.urls.length);
    const longest = Math.min(PAUSE_MAX_MS, PAUSE_FIRST_MS * 2 ** Math.min(rounds, 10));
    const pause = Math.random() * longest;
    this.leaving = false;
    this.on.status("lost");
    this.callOff = after(pause, () => this.connect());
  }

  hangUp() {
    if (!this.socket) return;
    this.socket.onclose = this.socket.onmessage = this.socket.onopen = null;
    this.socket.close();
    this.socket = null;
  }

  refuse(code, detail) {
    this.hangUp();
    const refused = (error) => {
      this.ended = true;
      this.on.refused(error?.code ?? code, detail);
    };
    if (code !== "token_expired" || !this.on.renew) return refused();
    this.asleep = true; // nothing connects with the old one
    // The next may be here already; then nobody notices.
    return (this.token === this.greetedWith ? this.renew() : Promise.resolve()).then(() => this.wake(), refused);
  }

  async renew() {
    this.token = await this.on.renew();
  }

  /** Gets the next token before this one expires. */
  renewBefore(leftMs) {
    this.forgetRenewal?.();
    // What fails is tried again when the token has ended.
    if (this.on.renew) this.forgetRenewal = after(Math.min(leftMs * 0.8, 2 ** 31 - 1), () => this.renew().catch(() => {}));
  }

  tick() {
    if (this.ended) return;
    after(TICK_MS, () => this.tick());
    this.look();
    this.pump();
  }

  heard() {
    // One clock stops while the machine sleeps, the other may be set.
    this.heardAt = { running: performance.now(), wall: Date.now() };
    this.answerBy = Infinity;
  }

  /** Whether the line is dead. A late timer alone proves nothing. */
  look() {
    if (!this.socket) return;
    const now = performance.now();
    if (!this.greeted) {
      if (now - this.beganAt > CONNECT_MS) this.lost();
      return;
    }
    const silent = Math.max(now - this.heardAt.running, Date.now() - this.heardAt.wall);
    if (now > this.answerBy || (this.asksUs && silent > SILENCE_MS)) this.lost();
    else if (silent > ASK_MS && this.answerBy === Infinity) this.ask(ANSWER_MS);
  }

  ask(patience) {
    this.answerBy = Math.min(this.answerBy, performance.now() + patience);
    this.write(0, { type: "ping" });
  }

  // ---- reading

  received(frame) {
    switch (frame.type) {
      case "welcome":
        return this.welcome(frame);
      case "ack":
        return this.answered(frame, (settle) => settle.resolve(frame));
      case "error":
        return this.error(frame);
      case "entry":
        return this.entry(frame);
      case "drain":
        return this.drain(frame);
      case "ping":
        return this.write(0, { type: "pong" });
      case "pong":
        return undefined;
      case "following_ended":
        this.wanted.delete(frame.conversation);
        return undefined;
    }
    if (frame.agent_seq !== undefined) {
      if (frame.type !== "snapshot" && this.agentSeq !== undefined && frame.agent_seq <= this.agentSeq) return undefined;
      this.agentSeq = frame.agent_seq;
      this.saveSoon();
    }
    return this.on.frame(frame);
  }

  welcome(frame) {
    this.greeted = true;
    this.failures = 0;
    this.clockOffset = frame.at_ms - Date.now();
    // From the first pong on the node counts this page's own words alone as signs of life. Earlier nodes do not know it.
    this.asksUs = frame.ping_ms > 0;
    if (this.asksUs) this.write(0, { type: "pong" });
    if (this.socket.url) this.node = new URL(this.socket.url.replace("ws", "http")).origin;
    this.learn(frame.nodes);
    this.renewBefore(frame.expires_at_ms - frame.at_ms);
    this.on.status(null);
    this.on.welcome(frame);
    for (const conversation of this.wanted) {
      this.write(0, { type: "follow", conversation, cursor: this.entriesOf(conversation).at(-1)?.seq ?? 0 });
    }
    for (const out of this.out.values()) out.repeatAt = 0;
    this.pump();
  }

  /** Where nodes are. Those of the first welcome are named by the page's policy; for later ones a worker is fetched while there is somebody
   *  to give it. */
  learn(nodes) {
    const urls = nodes.map(endpoint).filter((url) => url && !this.urls.includes(url));
    this.urls.push(...urls);
    if (this.late && urls.length && !this.isGuest) this.fetchWorker();
    this.late = new Set(this.late && [...this.late, ...urls]);
  }

  fetchWorker() {
    const worker = new Worker("/web/socket.js");
    worker.onerror = () => {
      if (this.worker === worker) this.worker = null; // the next try fetches it again
    };
    this.worker = worker;
    return worker;
  }

  entry(frame) {
    const entries = this.entriesOf(frame.conversation);
    const have = entries.at(-1)?.seq ?? 0;
    if (frame.seq <= have) return;
    if (frame.prev > have) {
      this.write(0, { type: "follow", conversation: frame.conversation, cursor: have });
      return;
    }
    const { of, replacement: body } = frame.content;
    const old = body && entries.find(({ seq }) => seq === of);
    if (old) old.content = { ...old.content, kind: old.content.author ? "message" : old.content.kind, name: "", body };
    delete frame.content.replacement;
    entries.push(frame);
    if (!this.entries.has(frame.conversation)) this.entries.set(frame.conversation, entries);
    this.saveSoon();
    this.on.changed(frame.conversation, frame);
  }

  error(frame) {
    if (frame.code === "rate_limited" && (!this.greeted || this.out.has(frame.id))) this.on.limited?.();
    if (!this.greeted) {
      if (frame.retry_after_ms === undefined) this.refuse(frame.code, frame.detail);
      return;
    }
    const out = this.out.get(frame.id);
    if (out && frame.retry_after_ms !== undefined) {
      out.repeatAt = performance.now() + frame.retry_after_ms;
      after(frame.retry_after_ms + 1, () => this.pump());
    } else if (out) {
      this.answered(frame, (settle) => settle.reject(frame));
    } else if (frame.code !== "not_following" && frame.retry_after_ms === undefined) {
      // What passes is not told of what need not arrive.
      this.on.frame(frame);
    }
  }

  /** The node serves on until then; everybody leaves it at a moment of their own. */
  drain({ url, after_ms }) {
    const { socket } = this;
    if (url) this.learn([url]);
    after(after_ms, () => {
      if (this.socket !== socket) return;
      const next = url && endpoint(url);
      this.at = next ? this.urls.indexOf(next) : this.at + 1;
      this.leaving = true;
      this.lost();
    });
  }

  // ---- commands

  /** Sends what may go: repeats first; of each conversation one at a time, so that order survives every repeat. */
  pump() {
    if (!this.greeted || this.socket?.readyState !== WebSocket.OPEN) return;
    const now = performance.now();
    for (const [number, out] of [...this.out].sort(([a], [b]) => a - b)) {
      if (out.repeatAt <= now) {
        out.repeatAt = Infinity;
        this.write(number, { ...out.frame, number });
      }
    }
    const passed = new Set();
    for (const command of [...this.waiting]) {
      const oldest = Math.min(this.nextNumber, ...this.out.keys());
      if (this.nextNumber - oldest >= SPAN_MAX) return;
      if (this.busy.has(lane(command)) || passed.has(lane(command))) {
        passed.add(lane(command));
        continue;
      }
      const number = this.nextNumber++;
      this.waiting.splice(this.waiting.indexOf(command), 1);
      this.out.set(number, { frame: command, repeatAt: Infinity });
      this.busy.add(lane(command));
      this.save(); // before it is sent: a reload must not give the number to another
      this.write(number, { ...command, number });
    }
  }

  answered(frame, how) {
    const out = this.out.get(frame.id);
    if (!out) return;
    this.out.delete(frame.id);
    this.busy.delete(lane(out.frame));
    this.save();
    const settle = this.settle.get(out.frame);
    this.settle.delete(out.frame);
    if (settle) how(settle);
    this.on.settled?.(out.frame, frame);
    this.pump();
  }

  /** Once greeted; before, only hello may go. */
  write(id, frame) {
    if (this.greeted) this.send(id, frame);
  }

  send(id, frame) {
    if (this.socket?.readyState === WebSocket.OPEN) this.socket.send(JSON.stringify({ v: VERSION, id, ...frame }));
  }

  // ---- across reloads

  save() {
    if (this.record !== undefined) return; // left: the storage may be another page's by now
    const commands = [
      ...[...this.out].map(([number, { frame }]) => ({ number, frame })),
      ...this.waiting.map((frame) => ({ frame })),
    ];
    const { instance, nextNumber, agentSeq } = this;
    sessionStorage.setItem(this.key, JSON.stringify({ instance, nextNumber, agentSeq, commands }));
  }

  saveSoon() {
    this.saving ??= setTimeout(() => this.saveEntries(), 300);
  }

  saveEntries() {
    clearTimeout(this.saving);
    this.saving = undefined;
    if (this.record !== undefined) return;
    this.save();
    const key = `${this.key}:entries`;
    try {
      // Of the longest only the end; what came before is not shown again after a reload.
      const kept = [...this.entries].map(([conversation, entries]) => [conversation, entries.slice(-ENTRIES_KEPT)]);
      sessionStorage.setItem(key, JSON.stringify(kept));
    } catch {
      sessionStorage.removeItem(key); // no room: after a reload everything is read again
    }
  }
}

/** Commands of one lane keep their order. */
function lane(frame) {
  return frame.conversation ?? "";
}
