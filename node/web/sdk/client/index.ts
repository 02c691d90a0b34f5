// The public interface of the npm package, to which `node/sdk/package.py` adds the `Kaiwa` class.

export { ApiError } from "../errors";
export type { PendingCommand } from "../outbox";
export type { Transport } from "../relay";
export { parseRich, richBody } from "../rich";
export type { ConnectionStatus } from "../socket";
export type { KeyValueStorage } from "../storage";
export type { Transcript } from "../transcripts";
export type { Command, FrameOf, Schemas, TransientFrame } from "../types";
export type { UploadOptions } from "../upload";
export type { WatchItems, WatchingConnection as Connection, WatchResult } from "../watches";
export { BaseClient, type ClientOptions, type RequestOptions, type StreamOptions } from "./client";
export {
  AuthenticationError,
  ConflictError,
  InvalidRequestError,
  NetworkError,
  NotFoundError,
  PermissionDeniedError,
  RateLimitError,
  RequestError,
  ServerError,
} from "./errors";
export * from "./signing";
