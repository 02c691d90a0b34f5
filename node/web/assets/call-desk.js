// Calls at the desk: those that an agent begins in a chat, and the desk as the phone of telephone calls.

import { callWords, dress, goesOn, Line, Outgoing, read } from "/web/call.js";
import { make, moment } from "/web/parts.js";

const RETRY_MS = 500;
const EARLIER_MAX = 3;

const isTelephone = (known) => Boolean(known.attributes?.["token.telephone_line"]);
const owns = (known) => goesOn(known) && !known.role;

/** The desk's line to the bridge, for as long as the agent is in a telephone call. */
class Softphone extends Line {
  async run(area, notice) {
    if (!(await this.setup()).softphone) return;
    this.tell(this.words.connecting);
    area.append(this.panel);
    if (!(await this.capture())) {
      if (!this.isOver) notice(this.words.ends.denied);
      this.close();
    }
    while (!this.isOver) {
      await this.connect().catch(() => {}); // it is tried until the bridge gives the call to somebody else
      this.tell(this.words.connecting);
      await new Promise((done) => setTimeout(done, RETRY_MS));
    }
  }

  /** Until the connection is lost. */
  async connect() {
    const peer = await this.open();
    const body = JSON.stringify({ sdp: await this.describe() });
    const answer = await this.api.ask(`/v1/conversations/${this.conversation}/softphone`, { method: "POST", headers: { "content-type": "application/json" }, body });
    if (!answer?.ok) return;
    await peer.setRemoteDescription({ type: "answer", sdp: (await answer.json()).sdp });
    await new Promise((done) => {
      this.lost = done;
      peer.onconnectionstatechange = () => {
        if (peer.connectionState === "connected") this.tell(this.words.connected);
        else if (peer.connectionState !== "connecting") done();
      };
    });
  }

  close() {
    super.close();
    this.lost?.();
  }
}

export class Calls {
  /** `chats`: the desk's; `titled(known)` names a customer. */
  constructor(area, past, say, { chats, titled, notice, changed }) {
    Object.assign(this, { area, past, api: past.api, say, chats, titled, notice, changed, words: callWords(say.code) });
    this.calls = new Set();
    this.phones = new Map(); // conversation → its Softphone
    dress(document);
  }

  /** Has a line to each telephone call that the agent is in, and to no other. */
  follow() {
    for (const [conversation, phone] of this.phones) {
      if (goesOn(this.chats.get(conversation))) continue;
      phone.close();
      this.phones.delete(conversation);
    }
    for (const [conversation, known] of this.chats) {
      if (!isTelephone(known) || !goesOn(known) || this.phones.has(conversation)) continue;
      const phone = new Softphone(this.api, conversation, "voice", this.words, this.titled(known));
      this.phones.set(conversation, phone);
      const run = () => phone.run(this.area, this.notice).catch(() => phone.close());
      // Of an agent's tabs one is the phone, and the next when that one is closed.
      if (navigator.locks) navigator.locks.request(`${this.api.connection().key}:phone:${conversation}`, run);
      else run();
    }
  }

  signalled(frame) {
    const said = read(frame);
    const call = [...this.calls].find(({ id, conversation }) => id === said.id && conversation === frame.conversation);
    call?.take(said).catch(() => call.end("failed"));
  }

  /** As the desk has its own: [whether it can be done, its name, doing it]. `inChats`: the tenant has a resource of the kind `webrtc`. */
  actions(conversation, known, inChats) {
    const { words } = this;
    if (isTelephone(known)) {
      const isHeld = known.attributes["staff.on_hold"] === known.epoch;
      const attributes = { on_hold: isHeld ? null : known.epoch };
      const hold = async () => this.notice((await this.api.tell("PATCH", `/v1/conversations/${conversation}/attributes`, { attributes })) ?? "");
      return [[owns(known), isHeld ? words.resume : words.hold, hold]];
    }
    // One voice at a time, for there is one microphone; and beside it a screen of each customer.
    const isFree = (kind) => kind === "screen"
      ? ![...this.calls].some((call) => call.kind === kind && call.conversation === conversation)
      : !this.phones.size && [...this.calls].every((call) => call.kind === "screen");
    const can = inChats && owns(known) && known.channel === "web_chat" && known.customer_present;
    return Object.entries(words.start).map(([kind, text]) => [can && isFree(kind), text, () => this.ring(conversation, known, kind)]);
  }

  ring(conversation, known, kind) {
    const { words } = this;
    const call = new Outgoing(this.api, conversation, kind, words, this.titled(known));
    // Nobody types meanwhile: the queue would pause the chat, and offer the agent another.
    const mark = () => {
      const in_call = [...this.calls].some((one) => one.conversation === conversation) ? known.epoch : null;
      if (owns(this.chats.get(conversation))) this.api.tell("PATCH", `/v1/conversations/${conversation}/attributes`, { attributes: { in_call } });
    };
    const ended = (why) => {
      this.calls.delete(call);
      mark();
      if (why) this.notice(words.ends[why]);
      if (call.since) {
        const text = `${words.kinds[kind]} ${new Date(performance.now() - call.since).toISOString().slice(11, 19)}`;
        this.api.connection().command({ type: "note", conversation, body: { text } }).catch(() => {}); // it may be somebody else's by now
      }
      this.changed();
    };
    this.calls.add(call);
    mark();
    this.area.append(call.panel);
    this.notice("");
    call.ring({ holds: () => owns(this.chats.get(conversation)), ended });
    this.changed();
  }

  /** Below the offer of a call, where no button moves for it: what the caller has asked before. There is no time to read it later. */
  async earlier(item, conversation, customer) {
    const answer = await this.api.ask(`/v1/contacts/${encodeURIComponent(customer)}/conversations?limit=${EARLIER_MAX + 1}`);
    const all = answer?.ok ? (await answer.json()).conversations : [];
    const buttons = all.filter((one) => one.conversation !== conversation).slice(0, EARLIER_MAX).map((one) => {
      const about = [moment(one.started_at_ms, this.say.code), one.channel.replaceAll("_", " "), one.attributes["staff.summary"] ?? one.attributes.subject];
      return make("button", { type: "button", onclick: () => this.past.read(one) }, about.filter(Boolean).join(" · "));
    });
    if (buttons.length) item.append(make("div", { className: "called-before" }, make("span", { className: "quiet" }, this.say.earlier), ...buttons));
  }
}
