import {
  type Ack,
  type ApiError,
  type Command,
  type CommandKey,
  type ConnectionStatus,
  Emitter,
  repeatCommand,
  type Schemas,
  type ServerFrame,
  WatchingConnection,
} from "@kaiwa/sdk";
import { create } from "zustand";
import { credential, nodes } from "./client";
import { storageKey } from "./user";

const frames = new Emitter<[ServerFrame]>();
let connection: WatchingConnection | undefined;

/** Subscribes to server frames, also before the user is known. Returns a function that unsubscribes. */
export const onFrame = frames.subscribe;

/** The state of the WebSocket. `error` is the reason for which the server refused it. */
export const useConnectionState = create<{ status: ConnectionStatus; error?: ApiError }>(() => ({
  status: "connecting",
}));

/** The refusal of a command from before a reload, such as a transfer. Its caller is gone, and cannot report it. */
export const useInheritedRefusal = create<{ error?: ApiError }>(() => ({}));

const options = () => ({ nodes, tokens: credential, storageKey: storageKey("connection") });

/** Returns the tab's connection. Throws unless the session is loaded. */
export function getConnection(): WatchingConnection {
  if (!connection) {
    connection = new WatchingConnection(options());
    connection.frames.subscribe((frame) => frames.emit(frame));
    connection.statusChanged.subscribe((status, error) => useConnectionState.setState({ status, error }));
  }
  return connection;
}

/** Runs a command exactly once, waiting for a connection if necessary. Rejects with an `ApiError`. */
export const command = (frame: Command): Promise<Ack> => getConnection().command(frame);

/** Runs a command that another page transmitted under `key`, unless it has run. Rejects with an `ApiError`. */
export const repeat = (frame: Command, key: CommandKey): Promise<Ack> => repeatCommand(options(), frame, key);

/** Returns the server's time in Unix milliseconds. Use it for deadlines, because the local clock may be wrong. */
export const serverNow = (): number => connection?.now() ?? Date.now();

/** Lists the agents and the queues, with their lengths, that a conversation can be transferred to. */
export async function findTargets(filter: Schemas["TargetFilter"] = {}): Promise<Schemas["Targets"]> {
  const response = await getConnection().request({ type: "targets", ...filter });
  if (response.type !== "targets") throw new Error(`expected targets, but received ${response.type}`);
  return response;
}
