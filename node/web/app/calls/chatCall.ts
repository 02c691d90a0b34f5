// The agent's side of the signaling in `assets/call.js`:
//
//   agent: ring {id, kind} → customer: offer {id, tab, sdp} → agent: answer {id, tab, sdp}; either: end {id}
//
// Signals can be lost, so each is repeated until the next arrives. A connected call needs no node.

import { every } from "@kaiwa/sdk";
import { command, getConnection, onFrame, useAgentState } from "@/data";
import { t } from "@/i18n";
import { formatClock, toast } from "@/ui";
import { Call } from "./call";
import { type ChatCallRequest, isHandling, setFlag, useChatCalls } from "./state";

const REPEAT_MS = 1000;
/** Long enough for the customer to choose a window to share. */
const RING_MS = 90_000;
const CONNECT_MS = 40_000;

type Signal = Partial<Record<"type" | "id" | "kind" | "tab" | "sdp", unknown>>;

/** The customer controls the text, so it can be anything. */
function parseSignal(text: string): Signal {
  try {
    return JSON.parse(text) ?? {};
  } catch {
    return {};
  }
}

/** A voice call, video call or screen share between the assignee's browser and the customer's widget. */
export class ChatCall extends Call {
  readonly #request: ChatCallRequest;
  /** The first of the customer's tabs to accept. */
  #tab: string | undefined;
  #repeated: Signal | undefined;
  #deadline = performance.now() + RING_MS;

  constructor(request: ChatCallRequest) {
    super(request.conversation);
    this.#request = request;
  }

  async start(): Promise<void> {
    const { kind } = this.#request;
    const stopTimer = every(REPEAT_MS, () => this.#tick());
    const stopFrames = onFrame((frame) => {
      if (frame.type !== "signal" || frame.conversation !== this.conversation) return;
      this.#receive(parseSignal(frame.signal)).catch(() => this.#end("failed"));
    });
    for (const stop of [stopTimer, stopFrames]) this.closed.addEventListener("abort", stop);
    addEventListener("beforeunload", (event) => event.preventDefault(), { signal: this.closed });
    // Capturing runs this before the connection closes its socket.
    addEventListener("pagehide", () => this.#end(), { signal: this.closed, capture: true });
    this.store.setState({ phase: "ringing" });
    this.#updateFlag();
    if (kind === "screen" || (await this.capture(kind === "video"))) this.#repeat({ type: "ring", kind });
    else this.#end("denied");
  }

  hangUp(): void {
    this.#end();
  }

  get #view() {
    return useAgentState.getState().active[this.conversation];
  }

  #tick(): void {
    if (!isHandling(this.#view)) this.#end();
    else if (this.store.getState().connectedAt) return;
    else if (performance.now() > this.#deadline) this.#end(this.#tab ? "failed" : "declined");
    else if (this.#repeated) this.#send(this.#repeated);
  }

  #send(fields: Signal): void {
    const signal = JSON.stringify({ id: this.#request.id, tab: this.#tab, ...fields });
    getConnection().send({ type: "signal", conversation: this.conversation, signal });
  }

  #repeat(signal: Signal): void {
    this.#repeated = signal;
    this.#send(signal);
  }

  async #receive({ id, type, tab, sdp }: Signal): Promise<void> {
    if (id !== this.#request.id || (this.#tab && tab !== this.#tab)) return;
    if (type === "end") return this.#end(this.#tab ? undefined : "declined");
    if (type !== "offer" || this.#tab || !tab || typeof tab !== "string" || typeof sdp !== "string") return;
    this.#tab = tab;
    this.#repeated = undefined;
    this.#deadline = performance.now() + CONNECT_MS;
    this.store.setState({ phase: "connecting" });
    // The customer's consent is a message. Without a reply, the queue's reply timeout would reassign the chat.
    await command({ type: "message", conversation: this.conversation, body: { text: "☎" } });
    const peer = await this.openPeer();
    // This channel closes when the customer hangs up, even if no node can relay the signal.
    peer.createDataChannel("alive", { negotiated: true, id: 0 }).onclose = () => this.#end();
    peer.onconnectionstatechange = () => peer.connectionState === "failed" && this.#end("failed");
    await peer.setRemoteDescription({ type, sdp });
    this.#repeat({ type: "answer", sdp: await this.describe(peer) });
  }

  /** Nobody types during a call. Without this flag, the queue would pause the chat as idle. */
  #updateFlag(): void {
    const view = this.#view;
    if (!view || !isHandling(view)) return;
    const isInCall = useChatCalls.getState().some(({ conversation }) => conversation === this.conversation);
    setFlag(view, "in_call", isInCall).catch((error) => console.warn("failed to update the in-call flag", error));
  }

  #end(reason?: "declined" | "denied" | "failed"): void {
    if (this.closed.aborted) return;
    this.#send({ type: "end" });
    this.close();
    useChatCalls.setState((all) => all.filter((request) => request !== this.#request), true);
    this.#updateFlag();
    if (reason) (reason === "declined" ? toast : toast.error)(t(`calls.ended.${reason}`));
    const { connectedAt } = this.store.getState();
    if (!connectedAt) return;
    const text = t("calls.log", {
      kind: t(`calls.kind.${this.#request.kind}`),
      duration: formatClock(Date.now() - connectedAt),
    });
    // The note is refused if the conversation was reassigned, which is one way for a call to end.
    command({ type: "note", conversation: this.conversation, body: { text } }).catch(() => {});
  }
}
