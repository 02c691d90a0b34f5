import { Emitter } from "./emitter";
import { ApiError } from "./errors";
import { claimInstance, randomId } from "./instance";
import type { Stored } from "./storage";
import { after } from "./timers";
import type { Ack, ClientFrame, Command, FrameOf } from "./types";

/** How far a number may be ahead of the oldest unanswered one. The cluster retains 64 results per instance. */
const WINDOW = 48;
/** The frame limit, less the fields that are added when sending. */
const COMMAND_MAX_BYTES = 2 ** 20 - 256;

/** A command that the server has not answered. */
export interface PendingCommand {
  /** A local ID that stays the same across reloads. */
  id: string;
  command: Command;
  /** The second half of the idempotency key, assigned on the first transmission. */
  number?: number;
}

interface OutboxState {
  instance: number;
  nextNumber: number;
  pending: PendingCommand[];
}

/** A queue that delivers commands exactly once and in order per conversation, across reconnects and reloads. */
export class Outbox {
  /** Emits each command's result, including those of commands from before a reload. */
  readonly settled = new Emitter<[PendingCommand, Ack | ApiError]>();
  /** Emits a command when it gets its number, before it is first transmitted. */
  readonly numbered = new Emitter<[PendingCommand]>();
  readonly #stored: Stored<OutboxState>;
  readonly #send: (frame: ClientFrame) => void;
  #state: OutboxState = { instance: randomId(), nextNumber: 1, pending: [] };
  #release: (() => void) | undefined;
  #isOnline = false;

  constructor(stored: Stored<OutboxState>, send: (frame: ClientFrame) => void) {
    this.#stored = stored;
    this.#send = send;
  }

  get instance(): number {
    return this.#state.instance;
  }

  /** The unanswered commands, oldest first. */
  get pending(): readonly PendingCommand[] {
    return this.#state.pending;
  }

  /** Continues the instance and the commands from before a reload, unless another tab still uses them. */
  async open(): Promise<void> {
    const stored = this.#stored.read();
    const release = stored && (await claimInstance(stored.instance));
    if (stored && release) this.#state = { ...stored, pending: [...stored.pending, ...this.pending] };
    this.#release = release ?? (await claimInstance(this.instance, true)) ?? (() => {});
    this.#save();
  }

  /** Leaves the instance and its storage to the tab's next page. */
  release(): void {
    this.#release?.();
    this.#release = undefined;
  }

  /** Takes the instance back after `release`. Returns `false` if another page has used it in the meantime. */
  async reclaim(): Promise<boolean> {
    if (JSON.stringify(this.#stored.read()) !== JSON.stringify(this.#state)) return false;
    this.#release = await claimInstance(this.instance);
    return this.#release !== undefined;
  }

  /** Queues a command. Its result is emitted by `settled`. */
  add(pending: PendingCommand): void {
    if (new Blob([JSON.stringify(pending.command)]).size > COMMAND_MAX_BYTES) {
      // The node would close the connection on every attempt.
      this.settled.emit(pending, new ApiError({ code: "too_large", detail: "the command exceeds 1 MiB" }));
      return;
    }
    this.#state.pending.push(pending);
    this.#flush();
  }

  /** Starts or stops sending. Going online repeats the unanswered commands. */
  setOnline(isOnline: boolean): void {
    this.#isOnline = isOnline;
    if (!isOnline) return;
    for (const pending of [...this.pending].sort((a, b) => (a.number ?? 0) - (b.number ?? 0))) this.#transmit(pending);
    this.#flush();
  }

  /** Handles a response. Responses to other frames are ignored. */
  receive(frame: FrameOf<"ack" | "error">): void {
    const pending = this.pending.find(({ number }) => number !== undefined && number === frame.id);
    if (!pending) return;
    if (frame.type === "error" && frame.retry_after_ms != null) {
      after(frame.retry_after_ms, () => this.pending.includes(pending) && this.#transmit(pending));
    } else {
      this.#settle(pending, frame.type === "ack" ? frame : new ApiError(frame));
    }
  }

  /** Stops sending a command, which fails with `canceled`. If it was already transmitted, it may still be applied. */
  cancel(id: string): void {
    const pending = this.pending.find((other) => other.id === id);
    if (pending) this.#settle(pending, new ApiError({ code: "canceled" }));
  }

  /** Fails all unanswered commands. */
  abandon(error: ApiError): void {
    for (const pending of this.pending) this.#settle(pending, error);
  }

  #settle(pending: PendingCommand, result: Ack | ApiError): void {
    this.#state.pending = this.pending.filter((other) => other !== pending);
    this.#flush();
    this.settled.emit(pending, result);
  }

  /** Sends the first command of each conversation. A second one in flight could overtake a retry of the first. */
  #flush(): void {
    const oldest = Math.min(this.#state.nextNumber, ...this.pending.map(({ number }) => number ?? Infinity));
    const busy = new Set<string>();
    const ready: PendingCommand[] = [];
    for (const pending of this.#isOnline ? this.pending : []) {
      const lane = "conversation" in pending.command ? pending.command.conversation : "";
      if (!busy.has(lane) && pending.number === undefined && this.#state.nextNumber - oldest < WINDOW) {
        pending.number = this.#state.nextNumber++;
        ready.push(pending);
      }
      busy.add(lane);
    }
    this.#save(); // Before sending, so that a reload cannot give a used number to another command.
    for (const pending of ready) {
      this.numbered.emit(pending);
      this.#transmit(pending);
    }
  }

  #transmit({ command, number }: PendingCommand): void {
    if (this.#isOnline && number !== undefined) this.#send({ ...command, id: number, number });
  }

  #save(): void {
    if (this.#release) this.#stored.write(this.#state);
  }
}
