import { Emitter } from "./emitter";
import { checkEntry } from "./entries";
import { ApiError } from "./errors";
import { randomId } from "./instance";
import type { NodePool } from "./nodes";
import { Outbox } from "./outbox";
import { ClusterSocket, type ConnectionStatus } from "./socket";
import { readStored, writeStored } from "./storage";
import { after } from "./timers";
import { Transcripts } from "./transcripts";
import type { Ack, Command, Conversation, FrameOf, ServerFrame, TokenSource, TransientFrame } from "./types";

/** Commands use their number as the frame ID, so the IDs of other requests start far above. */
const FIRST_REQUEST_ID = 2 ** 40;

export interface ConnectionOptions {
  nodes: NodePool;
  tokens: TokenSource;
  /** The prefix of the `sessionStorage` keys for unanswered commands. It must differ between users. */
  storageKey: string;
  /** Called if the page returns from the back/forward cache and cannot continue. The default reloads the page. */
  onOutdated?(): void;
}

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
  readonly transcripts = new Transcripts((frame) => this.request(frame));
  readonly outbox: Outbox;
  readonly #options: ConnectionOptions;
  readonly #socket: ClusterSocket;
  readonly #requests = new Map<number, OpenRequest>();
  readonly #lifetime = new AbortController();
  #nextRequestId = FIRST_REQUEST_ID;
  #agentSeq: number | undefined;
  #snapshotParts: Conversation[] = [];

  constructor(options: ConnectionOptions) {
    this.#options = options;
    this.#agentSeq = readStored(`${options.storageKey}:agent-seq`);
    this.outbox = new Outbox(`${options.storageKey}:outbox`, (frame) => this.#socket.send(frame));
    this.#socket = new ClusterSocket(options.nodes, options.tokens, () => ({
      instance: this.outbox.instance,
      resume: { conversations: this.transcripts.cursors(), agent_seq: this.#agentSeq },
    }));
    this.#socket.frames.subscribe((frame) => this.#receive(frame.type === "entry" ? checkEntry(frame) : frame));
    this.statusChanged = this.#socket.statusChanged;
    this.statusChanged.subscribe((status, error) => {
      this.outbox.setOnline(status === "connected");
      if (status === "closed") this.#closed(error ?? new ApiError({ code: "connection_closed" }));
    });
  }

  get status(): ConnectionStatus {
    return this.#socket.status;
  }

  /** Starts connecting. Resolves once the commands from before a reload are back in `outbox`. */
  async start(): Promise<void> {
    await this.outbox.open();
    if (this.status === "closed") return this.outbox.release();
    if (globalThis.document) this.#observePage();
    this.#socket.wake();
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
      if (this.status === "closed") this.outbox.abandon(this.#lifetime.signal.reason);
    });
  }

  /** Repeats a frame such as `read` or `targets` until it is answered. Rejects with an `ApiError` if it is refused. */
  request(frame: TransientFrame): Promise<FrameOf<"ack" | "targets">> {
    return new Promise((resolve, reject) => {
      this.#lifetime.signal.throwIfAborted();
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
      for (const id of this.#requests.keys()) this.#transmit(id);
    }
    if (frame.type === "ack" || frame.type === "error") this.outbox.receive(frame);
    if (frame.type === "ack" || frame.type === "error" || frame.type === "targets") this.#answer(frame);
    if ("agent_seq" in frame) {
      if (frame.type !== "snapshot" && frame.agent_seq <= (this.#agentSeq ?? -1)) return;
      this.#agentSeq = frame.agent_seq;
      writeStored(`${this.#options.storageKey}:agent-seq`, frame.agent_seq);
    }
    if (this.transcripts.receive(frame)) this.frames.emit(frame);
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
    this.#lifetime.abort(error);
    this.outbox.abandon(error);
    this.outbox.release();
    for (const { reject } of this.#requests.values()) reject(error);
    this.#requests.clear();
  }

  #observePage(): void {
    const options = { signal: this.#lifetime.signal };
    const { onOutdated = () => location.reload() } = this.#options;
    let hasLeft = false;
    const wake = () => hasLeft || this.#socket.wake();
    const leave = () => {
      hasLeft = true;
      this.#socket.suspend();
      this.outbox.release();
    };
    const restore = async () => {
      hasLeft = !(await this.outbox.reclaim());
      if (hasLeft) onOutdated();
      else wake();
    };
    addEventListener("pagehide", leave, options);
    addEventListener("pageshow", ({ persisted }) => persisted && restore(), options);
    addEventListener("online", wake, options);
    document.addEventListener("freeze", () => this.#socket.suspend(), options);
    document.addEventListener("resume", wake, options);
    document.addEventListener("visibilitychange", () => document.hidden || wake(), options);
  }
}
