import type { ConnectionOptions } from "./connection";
import { ApiError } from "./errors";
import { ClusterSocket } from "./socket";
import { stored } from "./storage";
import { after } from "./timers";
import type { Ack, Command } from "./types";

/** The idempotency key under which a command was transmitted. */
export interface CommandKey {
  instance: number;
  number: number;
}

/**
 * Repeats a command that a closed page left unanswered, so that it runs only if it has not. A key is valid only on a link
 * that names its instance, so this opens one until the answer. Rejects with an `ApiError`.
 */
export function repeatCommand(options: ConnectionOptions, command: Command, key: CommandKey): Promise<Ack> {
  const { instance, number } = key;
  const socket = new ClusterSocket(options, stored(`${options.storageKey}:fallback`), () => ({ instance }));
  const transmit = () => socket.send({ ...command, id: number, number });
  return new Promise<Ack>((resolve, reject) => {
    socket.statusChanged.subscribe((status, error) => (error ? reject(error) : status === "connected" && transmit()));
    socket.frames.subscribe((frame) => {
      if (frame.type === "ack" && frame.id === number) resolve(frame);
      if (frame.type !== "error" || frame.id !== number) return;
      if (frame.retry_after_ms == null) reject(new ApiError(frame));
      else after(frame.retry_after_ms, transmit);
    });
    socket.prepare().then(() => socket.wake(), reject);
  }).finally(() => socket.close());
}
