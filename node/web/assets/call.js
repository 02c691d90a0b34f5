// A call, a video call or a shared screen in a chat: from browser to browser, set up by `signal` frames.
//
//   agent: ring {id, kind}  →  customer, once they accept: offer {id, tab, sdp}  →  agent: answer {id, tab, sdp};  either: end {id}
//
// Signals may be lost, so each is repeated until the next comes. Once connected, a call needs no node. Nothing of the customer's is captured
// before their click, nor while they cannot see that it is.

import { CALL_WORDS } from "/web/call-words.js";
import { make, spoken } from "/web/parts.js";

const REPEAT_MS = 1000;
const RING_MS = 90000; // the customer may have to choose a window
const RING_OVER_MS = 10000; // without a repeat: the agent has given up, or another tab has accepted
const CONNECT_MS = 40000;
const GATHER_MS = 8000; // a server that does not answer is not waited for
const KINDS = ["voice", "video", "screen"];

export const goesOn = (known) => ["assigned", "paused"].includes(known?.phase);
export const callWords = (code) => spoken(CALL_WORDS, [code]);

/** Gives a document or a shadow root the look of calls. */
export async function dress(root) {
  const sheet = await new CSSStyleSheet().replace(await (await fetch(new URL("/web/call.css", import.meta.url))).text());
  root.adoptedStyleSheets = [...root.adoptedStyleSheets, sheet];
}

/** A signal, which the other side has written: it may be anything. */
export function read({ signal }) {
  try {
    return JSON.parse(signal) ?? {};
  } catch {
    return {};
  }
}

/** One connection, and its panel. */
export class Line {
  constructor(api, conversation, kind, words, title = "") {
    Object.assign(this, { api, conversation, kind, words, title });
    this.status = make("p", { role: "status" });
    this.buttons = make("div", { className: "buttons" });
    const video = (className, muted) => make("video", { className, muted, autoplay: true, playsInline: true, hidden: true });
    [this.theirs, this.own] = [video("theirs", false), video("own", true)];
    this.pictures = make("div", { className: "pictures", hidden: true }, this.theirs, this.own);
    this.panel = make("section", { className: `call ${kind}`, "aria-label": words.kinds[kind] }, this.status, this.buttons, this.pictures);
  }

  tell(text) {
    this.status.textContent = [this.title, text].filter(Boolean).join(" · ");
  }

  button(text, onclick, className = "") {
    this.buttons.append(make("button", { type: "button", className, onclick }, text));
  }

  play(video, stream) {
    video.srcObject = stream;
    if (this.kind !== "voice") video.hidden = this.pictures.hidden = false;
  }

  /** Whether the browser, and whoever sits at it, allow it. */
  async capture() {
    const { kind, words } = this;
    try {
      const devices = navigator.mediaDevices;
      this.stream = await (kind === "screen" ? devices.getDisplayMedia({ video: true }) : devices.getUserMedia({ audio: true, video: kind === "video" }));
    } catch {
      return false;
    }
    if (this.isOver) {
      this.close(); // it has ended while the browser asked
      return false;
    }
    this.play(this.own, this.stream);
    for (const track of this.stream.getAudioTracks()) {
      this.button(words.mute, ({ target }) => {
        track.enabled = !track.enabled;
        target.textContent = track.enabled ? words.mute : words.unmute;
        this.muted?.(!track.enabled);
      });
    }
    return true;
  }

  /** Asks until a node answers. */
  async setup() {
    for (;;) {
      const answer = await this.api.ask(`/v1/conversations/${this.conversation}/call`);
      const setup = answer?.ok && (await answer.json());
      if (this.isOver) throw new Error("the call has ended");
      if (setup) return setup;
      await new Promise((done) => setTimeout(done, REPEAT_MS));
    }
  }

  async open() {
    const { ice_servers, relay_only } = await this.setup();
    this.peer?.close();
    this.peer = new RTCPeerConnection({ iceServers: ice_servers, iceTransportPolicy: relay_only ? "relay" : "all" });
    for (const track of this.stream?.getTracks() ?? []) this.peer.addTrack(track, this.stream);
    this.peer.ontrack = ({ track, streams }) => this.play(this.theirs, streams[0] ?? new MediaStream([track]));
    return this.peer;
  }

  /** Its offer or answer with all candidates: one message, which can be repeated. */
  async describe() {
    const { peer } = this;
    const gathered = new Promise((done) => {
      peer.onicecandidate = ({ candidate }) => candidate || done();
      setTimeout(done, GATHER_MS);
    });
    await peer.setLocalDescription();
    await gathered;
    return peer.localDescription.sdp;
  }

  close() {
    this.isOver = true;
    for (const track of this.stream?.getTracks() ?? []) track.stop();
    this.peer?.close();
    this.panel.remove();
  }
}

/** What both ends do. on: { holds(): whether it may go on, ended(why) } */
class Call extends Line {
  begin(id, on) {
    Object.assign(this, { id, on, until: performance.now() + RING_MS });
    this.timer = setInterval(() => {
      if (!on.holds()) this.end();
      else if (performance.now() > this.until) this.late();
      else if (this.repeated) this.send(this.repeated);
    }, REPEAT_MS);
    addEventListener("pagehide", () => this.end(), { once: true });
  }

  send(said) {
    this.api.connection().say({ type: "signal", conversation: this.conversation, signal: JSON.stringify({ id: this.id, tab: this.tab, ...said }) });
  }

  repeat(said) {
    if (!this.isOver) this.send((this.repeated = said));
  }

  /** Both write a line as it begins: the transcript has the consent, and no timer of the queue takes either for silent. */
  write(text) {
    return this.api.connection().command({ type: "message", conversation: this.conversation, body: { text: `☎ ${text}`.trim() } });
  }

  stopButton() {
    this.button(this.kind === "screen" ? this.words.stop : this.words.hang_up, () => this.end(), "stop");
  }

  async open() {
    this.until = performance.now() + CONNECT_MS;
    const peer = await super.open();
    // It closes when the other side hangs up, also while no node can say so.
    peer.createDataChannel("alive", { negotiated: true, id: 0 }).onclose = () => this.end();
    peer.onconnectionstatechange = () => {
      if (peer.connectionState === "failed") this.end("failed");
      if (peer.connectionState !== "connected") return;
      Object.assign(this, { until: Infinity, repeated: null, since: this.since ?? performance.now() });
      this.connected?.();
    };
    return peer;
  }

  end(why, tells = true) {
    if (this.isOver) return;
    clearInterval(this.timer);
    if (tells) this.send({ type: "end" });
    this.close();
    this.on.ended(why);
  }
}

/** The agent's end. */
export class Outgoing extends Call {
  async ring(on) {
    this.begin(Math.random().toString(36).slice(2), on);
    this.tell(this.words.ringing);
    this.stopButton();
    if (this.kind !== "screen" && !(await this.capture())) return this.end("denied");
    return this.repeat({ type: "ring", kind: this.kind });
  }

  async take({ type, tab, sdp }) {
    if (this.tab && tab !== this.tab) return; // of the customer's tabs the first has it
    if (type === "end") this.end(this.tab ? undefined : "declined");
    if (type !== "offer" || this.tab || !tab) return;
    Object.assign(this, { tab, repeated: null });
    await this.write("");
    this.tell(this.words.connecting);
    await (await this.open()).setRemoteDescription({ type, sdp });
    this.repeat({ type: "answer", sdp: await this.describe() });
    if (this.kind !== "voice") this.button(this.words.enlarge, () => this.theirs.requestFullscreen());
  }

  connected() {
    this.tell(this.words.connected);
  }

  late() {
    this.end(this.tab ? "failed" : "declined");
  }
}

/** The customer's end. */
class Incoming extends Call {
  ask(id, on) {
    this.begin(id, on);
    this.tell(this.words.asks[this.kind]);
    this.button(this.words.accept, () => this.accept().catch(() => this.end("failed")), "primary");
    this.button(this.words.decline, () => this.end());
  }

  async accept() {
    Object.assign(this, { tab: Math.random().toString(36).slice(2), until: performance.now() + RING_MS });
    this.buttons.replaceChildren();
    this.stopButton();
    if (!(await this.capture())) return this.end("denied");
    this.muted(false);
    // The browser has a button of its own for that.
    for (const track of this.stream.getTracks()) track.onended = () => this.end();
    await this.write(this.words.kinds[this.kind]);
    await this.open();
    return this.repeat({ type: "offer", sdp: await this.describe() });
  }

  muted(is) {
    this.tell(is ? this.words.muted : this.words.shares[this.kind]);
  }

  async take({ type, tab, sdp }) {
    if (type === "ring" && !this.tab) this.until = performance.now() + RING_OVER_MS;
    if (type === "end" || (type === "answer" && tab !== this.tab)) {
      this.end(undefined, false);
    } else if (type === "answer" && this.repeated) {
      this.repeated = null;
      await this.peer.setRemoteDescription({ type, sdp });
    }
  }

  late() {
    this.end(this.tab && "failed");
  }
}

const chats = new WeakMap(); // a customer's chat → { area, calls }

/** In the chat; over the page while the widget is closed. */
async function areaOf(talk) {
  const area = make("div", { className: "calls" });
  const root = talk.root.getRootNode();
  const place = () => {
    const floats = root !== document && !talk.root.checkVisibility();
    if (area.isConnected && floats === area.classList.contains("floating")) return;
    if (area.classList.toggle("floating", floats)) root.append(area);
    else talk.$("banner").after(area);
  };
  await dress(root).catch(() => {}); // it can be used without
  new ResizeObserver(place).observe(talk.root);
  place();
  return { area, place, calls: new Map() };
}

/** For the customer's chat: a `signal` has come. */
export async function signalled(talk, frame) {
  if (!chats.has(talk)) chats.set(talk, areaOf(talk));
  const { area, place, calls } = await chats.get(talk);
  const [said, { conversation }] = [read(frame), frame];
  if (said.type === "ring" && KINDS.includes(said.kind) && !calls.has(said.id)) {
    const words = callWords(talk.say.code);
    const call = new Incoming(talk.api, conversation, said.kind, words);
    const agent = talk.views.get(conversation)?.agent;
    calls.set(said.id, call);
    area.append(call.panel);
    const holds = () => {
      place();
      // They have agreed to this agent, and to no other.
      const now = talk.views.get(conversation);
      return goesOn(now) && now.agent === agent && talk.root.isConnected && call.panel.checkVisibility();
    };
    call.ask(said.id, { holds, ended: (why) => why && talk.banner(words.ends[why]) });
  }
  const call = calls.get(said.id);
  if (!call?.isOver) call?.take(said).catch(() => call.end("failed"));
  else if (said.type === "ring") call.send({ type: "end" });
}
