import { every, randomId } from "@kaiwa/sdk";
import { createStore } from "zustand";
import { getConnection, onFrame, useAgentState } from "@/data";
import { t } from "@/i18n";
import { formatClock, toast } from "@/ui";
import {
  END_REASONS,
  type EndReason,
  EXPIRY_MS,
  HEARTBEAT_MS,
  SILENCE_MS,
  sendSignal,
  type Watch,
} from "../../../sdk/cobrowse/protocol";
import { decode, StreamReceiver } from "../../../sdk/cobrowse/stream";
import { parseSignal, type UntrustedSignal } from "../../../sdk/signals";
import { addNote, isHandling } from "../state";

/** The shortest time between two signals. */
const SEND_INTERVAL_MS = 100;
/** How many streams in a row may fail to display before the session ends. */
const FAILURES_MAX = 3;
/** A stream that fails after this long does not count as failing in a row. */
const STABLE_MS = 30_000;

type Marks = Pick<Watch, "pointer" | "highlight">;

interface SessionState extends Marks {
  status: "requesting" | "loading" | "live" | "reconnecting" | "paused";
  isMinimized: boolean;
  isOnScreen: boolean;
  /** When the customer accepted, in Unix milliseconds. */
  startedAt?: number;
}

/** The assignee's side of co-browsing. */
export class CobrowseSession {
  readonly id = String(randomId());
  readonly conversation: string;
  /** The URL of a frame whose policy allows images, fonts and style sheets only from the tenant's sites. */
  readonly frameUrl: string;
  readonly store = createStore<SessionState>(() => ({ status: "requesting", isMinimized: false, isOnScreen: false }));
  readonly #onEnd: () => void;
  readonly #lifetime = new AbortController();
  readonly #key = [...crypto.getRandomValues(new Uint8Array(16))];
  #tab: string | undefined;
  #page = 0;
  #stream = 0;
  #receiver = new StreamReceiver();
  #display: ((batch: string) => void) | undefined;
  /** Keeps batches in order while they are decompressed. */
  #decoding = Promise.resolve();
  #hasSnapshot = false;
  #failures: number[] = [];
  #heardAt = performance.now();
  #sendAt = 0;

  constructor(conversation: string, assetOrigins: string[], onEnd: () => void) {
    this.#onEnd = onEnd;
    this.conversation = conversation;
    this.frameUrl = `/cobrowse-frame?${[...new Set(assetOrigins)].join()}`;
  }

  start(): void {
    const { signal } = this.#lifetime;
    const stopFrames = onFrame((frame) => {
      if (frame.type === "signal" && frame.conversation === this.conversation) this.#receive(parseSignal(frame.signal));
    });
    for (const stop of [stopFrames, every(SEND_INTERVAL_MS, () => this.#tick())])
      signal.addEventListener("abort", stop);
    addEventListener("beforeunload", (event) => event.preventDefault(), { signal });
    // Capturing runs this before the connection closes its socket.
    addEventListener("pagehide", () => this.end(), { signal, capture: true });
  }

  /** Passes a new snapshot and all later batches to `display`, as untrusted JSON. Without it, the stream pauses. */
  watch(display: ((batch: string) => void) | undefined): void {
    this.#display = display;
    this.restart();
  }

  /** Asks for a new snapshot. */
  restart(): void {
    this.#stream++;
    this.#receiver = new StreamReceiver();
    this.#hasSnapshot = false;
    this.store.setState({ pointer: undefined, highlight: undefined });
    this.#sendAt = 0;
  }

  /** Points at or highlights an element of the customer's page. */
  mark(marks: Marks): void {
    // The elements of an outdated picture have other IDs on the customer's page.
    if (!this.#hasSnapshot) return;
    this.store.setState(marks);
    this.#sendAt = 0;
  }

  /** Ends the session. `reason` is absent if the agent chose to. */
  end(reason?: EndReason): void {
    if (this.#lifetime.signal.aborted) return;
    this.#lifetime.abort();
    const sendEnd = () => sendSignal(getConnection(), this, { type: "end" });
    sendEnd();
    // The signal is lost if the customer is between two pages or a node has failed.
    const stopAnswering = onFrame((frame) => {
      const { cobrowse, type } = parseSignal(frame.type === "signal" ? frame.signal : "{}");
      if (cobrowse === this.id && type === "sharing") sendEnd();
    });
    setTimeout(stopAnswering, EXPIRY_MS);
    this.#onEnd();
    if (reason) (reason === "failed" ? toast.error : toast)(t(`cobrowse.ended.${reason}`));
    const { startedAt } = this.store.getState();
    if (startedAt)
      addNote(this.conversation, t("cobrowse.log.ended", { duration: formatClock(Date.now() - startedAt) }));
  }

  #tick(): void {
    const now = performance.now();
    if (!isHandling(useAgentState.getState().active[this.conversation])) this.end();
    else if (now - this.#heardAt > EXPIRY_MS) this.end(this.#tab ? "expired" : "declined");
    else if (now >= this.#sendAt) this.#sendState();
    const status = this.#status(now);
    if (status !== this.store.getState().status) this.store.setState({ status });
  }

  #status(now: number): SessionState["status"] {
    if (!this.#tab) return "requesting";
    if (now - this.#heardAt > SILENCE_MS) return "reconnecting";
    if (!this.store.getState().isOnScreen) return "paused";
    return this.#hasSnapshot ? "live" : "loading";
  }

  #sendState(): void {
    this.#sendAt = performance.now() + HEARTBEAT_MS;
    const { pointer, highlight } = this.store.getState();
    const position = { page: this.#page, stream: this.#display && this.#stream, next: this.#receiver.next };
    const tab = this.#tab;
    sendSignal(
      getConnection(),
      this,
      tab ? { type: "watch", tab, key: this.#key, ...position, pointer, highlight } : { type: "request" },
    );
  }

  #receive(signal: UntrustedSignal): void {
    const { cobrowse, type, tab, page, stream, reason } = signal;
    if (cobrowse !== this.id || typeof tab !== "string" || (this.#tab && tab !== this.#tab)) return;
    this.#heardAt = performance.now();
    if (type === "end") this.end(END_REASONS.find((known) => known === reason) ?? "stopped");
    if (type === "chunk" && stream === this.#stream) this.#read(signal);
    if (type !== "sharing" || !tab || typeof page !== "number" || page <= this.#page) return;
    if (!this.#tab) {
      this.#tab = tab;
      this.store.setState({ startedAt: Date.now() });
      addNote(this.conversation, t("cobrowse.log.started"));
    }
    this.#page = page;
    this.restart();
  }

  #read(chunk: UntrustedSignal): void {
    const receiver = this.#receiver;
    const isCurrent = () => receiver === this.#receiver && !this.#lifetime.signal.aborted;
    const read = async () => {
      const batch = isCurrent() && receiver.read(chunk);
      this.#sendAt = 0;
      const json = batch && (await decode(batch));
      if (!json || !isCurrent()) return;
      this.#display?.(json);
      this.#hasSnapshot = true;
    };
    this.#decoding = this.#decoding.then(read).catch((error) => {
      console.warn("failed to display the customer's page", error);
      const now = performance.now();
      this.#failures = [...this.#failures.filter((at) => now - at < STABLE_MS), now];
      if (this.#failures.length < FAILURES_MAX) this.restart();
      else this.end("failed");
    });
  }
}
