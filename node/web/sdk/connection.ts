import { Emitter } from "./emitter";
import { checkEntry } from "./entries";
import { ApiError } from "./errors";
import { randomId } from "./instance";
import { Outbox } from "./outbox";
import type { Transport } from "./relay";
import { ClusterSocket, type ConnectionStatus } from "./socket";
import { type KeyValueStorage, type Stored, stored } from "./storage";
import { after } from "./timers";
import { Transcripts } from "./transcripts";
import type { TransportOptions } from "./transports";
import type { Ack, Command, Conversation, FrameOf, ServerFrame, TokenSource, TransientFrame } from "./types";

/** Commands use their number as the frame ID, so the IDs of other requests start far above. */
const FIRST_REQUEST_ID = 2 ** 40;

export interface ConnectionOptions extends TransportOptions {
  tokens: TokenSource;
  /** The prefix of the storage keys for unanswered commands. It must differ between users. */
  storageKey: string;
  /** Where unanswered commands survive a restart. Defaults to `sessionStorage` in a web page, and otherwise to none. */
  storage?: KeyValueStorage;
  /** Called if the page returns from the back/forward cache and cannot continue. The default reloads the page. */
  onOutdated?(): void;
}

/** A reason to stay disconnected. */
type Hold = "starting" | "left" | "frozen" | "suspended";

interface OpenRequest {
  frame: TransientFrame;
  resolve(response: FrameOf<"ack" | "targets">): void;
  reject(error: ApiError): void;
}

/** A real-time connection to a cluster that survives node failures, reloads and frozen tabs. */
export class Connection {
  /** Emits server frames. Each entry and agent notification is emitted once, and snapshots are complete. */
  readonly frames = new Emitter<[ServerFrame]>();
  readonly statusChanged: ClusterSocket["statusChanged"];
  /** Emits the wait in milliseconds when a rate limit delays the handshake or a command. */
  readonly throttled: ClusterSocket["throttled"];
  readonly transcripts = new Transcripts((frame) => this.request(frame));
  readonly outbox: Outbox;
  readonly #options: ConnectionOptions;
  readonly #socket: ClusterSocket;
  readonly #requests = new Map<number, OpenRequest>();
  readonly #lifetime = new AbortController();
  readonly #storedAgentSeq: Stored<number>;
  readonly #storedTimeline: Stored<number>;
  readonly #holds = new Set<Hold>(["starting"]);
  #closeError: ApiError | undefined;
  #isDetached = false;
  #nextRequestId = FIRST_REQUEST_ID;
  #agentSeq: number | undefined;
  #timeline: number | undefined;
  #snapshotParts: Conversation[] = [];

  constructor(options: ConnectionOptions) {
    this.#options = options;
    const { storageKey, storage } = options;
    this.#storedAgentSeq = stored(`${storageKey}:agent-seq`, storage);
    this.#agentSeq = this.#storedAgentSeq.read();
    this.#storedTimeline = stored(`${storageKey}:timeline`, storage);
    this.#timeline = this.#storedTimeline.read();
    this.outbox = new Outbox(stored(`${storageKey}:outbox`, storage), (frame) => this.#socket.send(frame));
    this.#socket = new ClusterSocket(options, stored(`${storageKey}:fallback`, storage), () => ({
      instance: this.outbox.instance,
      resume: { conversations: this.transcripts.cursors(), agent_seq: this.#agentSeq, timeline: this.#timeline },
    }));
    this.#socket.frames.subscribe((frame) => this.#receive(frame.type === "entry" ? checkEntry(frame) : frame));
    this.throttled = this.#socket.throttled;
    this.statusChanged = this.#socket.statusChanged;
    this.statusChanged.subscribe((status, error) => {
      this.outbox.setOnline(status === "connected");
      if (status !== "connected") this.transcripts.interrupt();
      if (status === "closed") this.#closed(error ?? new ApiError({ code: "connection_closed" }));
    });
  }

  get status(): ConnectionStatus {
    return this.#socket.status;
  }

  /** The transport in use, or `undefined` while disconnected. */
  get transport(): Transport | undefined {
    return this.#socket.transport;
  }

  /** Starts connecting. Resolves once the commands from before a reload are back in `outbox`. */
  async start(): Promise<void> {
    await Promise.all([this.outbox.open(), this.#socket.prepare()]);
    if (this.status === "closed") return this.outbox.release();
    if (globalThis.document) this.#observePage();
    this.#lift("starting");
  }

  /** Disconnects until `resume`, so that the user counts as absent. Call it when an app moves to the background. */
  suspend(): void {
    this.#hold("suspended");
  }

  /** Reconnects after `suspend`. If the connection is open, checks that it is alive. */
  resume(): void {
    this.#lift("suspended");
  }

  /** Like `close`, but leaves the unanswered commands to the next connection with the same `storageKey`. */
  detach(): void {
    this.#isDetached = true;
    this.close();
  }

  /** Disconnects for good. Unanswered commands fail with `connection_closed`, although they may have been applied. */
  close(): void {
    this.#socket.close();
  }

  /** Returns the server's time in Unix milliseconds. */
  now(): number {
    return Date.now() + this.#socket.clockOffset;
  }

  /**
   * Runs a command exactly once, waiting for a connection if necessary. Rejects with an `ApiError` if it is refused.
   * `id` identifies the command in `outbox`, which also reports the result after a reload.
   */
  command(command: Command, id = String(randomId())): Promise<Ack> {
    return new Promise((resolve, reject) => {
      const unsubscribe = this.outbox.settled.subscribe((settled, result) => {
        if (settled.id !== id) return;
        unsubscribe();
        if (result instanceof ApiError) reject(result);
        else resolve(result);
      });
      this.outbox.add({ id, command });
      if (this.#closeError) this.outbox.abandon(this.#closeError);
    });
  }

  /** Repeats a frame such as `read` or `targets` until it is answered. Rejects with an `ApiError` if it is refused. */
  request(frame: TransientFrame): Promise<FrameOf<"ack" | "targets">> {
    return new Promise((resolve, reject) => {
      if (this.#closeError) throw this.#closeError;
      const id = this.#nextRequestId++;
      this.#requests.set(id, { frame, resolve, reject });
      this.#transmit(id);
    });
  }

  /** Sends a frame that may be lost, such as `typing`. */
  send(frame: TransientFrame): void {
    this.#socket.send(frame);
  }

  #transmit(id: number): void {
    const request = this.#requests.get(id);
    if (request) this.#socket.send({ ...request.frame, id });
  }

  #receive(frame: ServerFrame): void {
    if (frame.type === "snapshot_part") {
      this.#snapshotParts.push(...frame.conversations);
      return;
    }
    if (frame.type === "snapshot") frame.conversations.unshift(...this.#snapshotParts.splice(0));
    if (frame.type === "welcome") {
      this.#snapshotParts = [];
      this.#enterTimeline(frame.timeline);
      for (const id of this.#requests.keys()) this.#transmit(id);
    }
    if (frame.type === "ack" || frame.type === "error") this.outbox.receive(frame);
    if (frame.type === "ack" || frame.type === "error" || frame.type === "targets") this.#answer(frame);
    if (frame.type === "error" && frame.code === "rate_limited" && frame.id && frame.id < FIRST_REQUEST_ID) {
      this.throttled.emit(frame.retry_after_ms ?? 0);
    }
    if ("agent_seq" in frame) {
      if (frame.type !== "snapshot" && frame.agent_seq <= (this.#agentSeq ?? -1)) return;
      this.#agentSeq = frame.agent_seq;
      this.#storedAgentSeq.write(frame.agent_seq);
      if (frame.type === "snapshot" && this.#timeline !== undefined) this.#storedTimeline.write(this.#timeline);
    }
    if (this.transcripts.receive(frame)) this.frames.emit(frame);
  }

  /** A restore or the promotion of a standby site can lose recent entries, and reuses their sequence numbers. */
  #enterTimeline(timeline: number | undefined): void {
    if (this.#timeline !== undefined && this.#timeline !== timeline) {
      this.#agentSeq = undefined;
      for (const { frame } of this.#requests.values()) if (frame.type === "follow") frame.cursor = 0;
      this.transcripts.rewind();
    }
    this.#timeline = timeline;
  }

  #answer(frame: FrameOf<"ack" | "error" | "targets">): void {
    const id = frame.id ?? 0;
    const request = this.#requests.get(id);
    if (!request) return;
    if (frame.type === "error" && frame.retry_after_ms != null) {
      after(frame.retry_after_ms, () => this.#transmit(id));
      return;
    }
    this.#requests.delete(id);
    if (frame.type === "error") request.reject(new ApiError(frame));
    else request.resolve(frame);
  }

  #closed(error: ApiError): void {
    this.#closeError = error;
    this.#lifetime.abort();
    if (!this.#isDetached) this.outbox.abandon(error);
    this.outbox.release();
    for (const { reject } of this.#requests.values()) reject(error);
    this.#requests.clear();
  }

  #hold(hold: Hold): void {
    this.#holds.add(hold);
    this.#socket.suspend();
  }

  #lift(hold: Hold): void {
    this.#holds.delete(hold);
    if (!this.#holds.size) this.#socket.wake();
  }

  #observePage(): void {
    const options = { signal: this.#lifetime.signal };
    const { onOutdated = () => location.reload() } = this.#options;
    const wake = () => this.#lift("frozen"); // A page that gets an event is not frozen.
    const leave = () => {
      this.#hold("left");
      this.outbox.release();
    };
    const restore = async () => ((await this.outbox.reclaim()) ? this.#lift("left") : onOutdated());
    addEventListener("pagehide", leave, options);
    addEventListener("pageshow", ({ persisted }) => persisted && restore(), options);
    addEventListener("online", wake, options);
    document.addEventListener("freeze", () => this.#hold("frozen"), options);
    document.addEventListener("resume", wake, options);
    document.addEventListener("visibilitychange", () => document.hidden || wake(), options);
  }
}
