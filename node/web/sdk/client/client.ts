import type { ConnectionOptions } from "../connection";
import { randomId } from "../instance";
import { NodePool } from "../nodes";
import type { PlainRequest } from "../relay";
import type { Schemas } from "../types";
import { type Fetcher, type UploadOptions, upload } from "../upload";
import { WatchingConnection } from "../watches";
import { type CredentialOptions, type Credentials, tokenSource } from "./credentials";
import { AuthenticationError, ServerError } from "./errors";
import { checkHeaders, Sender, type SendOptions, type Timeouts } from "./sender";

/** The duration of a long poll, below the idle timeout of common proxies. */
const POLL_S = 20;
const POLL_TIMEOUT_MS = (POLL_S + 10) * 1000;
const STREAM_RETRY_MS = 300_000;
const REQUEST_OPTIONS = ["idempotencyKey", "headers", "signal", "timeoutMs", "retryForMs"];
const FEED: Operation = { method: "GET", path: "/v1/admin/tenants/{tenant}/feed" };

export interface ClientOptions extends CredentialOptions, Timeouts {
  /** The origin of a load balancer or a node, or the origins of several nodes to fail over between. */
  url: string | string[];
  /** The tenant ID. Defaults to the credential's tenant, so it is needed only with an admin key or no credential. */
  tenant?: string;
}

export interface RequestOptions extends Timeouts {
  /** Replaces the random key, so that the request is also applied only once if your program restarts. */
  idempotencyKey?: string;
  /** Additional headers, such as `If-Match`. */
  headers?: Record<string, string>;
  signal?: AbortSignal;
}

export interface StreamOptions {
  /** The `id` of the last event that you processed, or `latest`. Defaults to the start of the retained events. */
  after?: string;
  /** Event types, or prefixes such as `conversation`. Defaults to all. */
  types?: string[];
  /** How long an outage may last before the stream throws, in milliseconds. Defaults to five minutes. */
  retryForMs?: number;
  /** Ends the stream without an error. */
  signal?: AbortSignal;
}

/** An operation of the REST API. The package's generated methods pass these to `BaseClient`. */
export interface Operation {
  method: string;
  /** The path, in which only `{tenant}` is not filled in yet. */
  path: string;
  /** Whether the operation supports `Idempotency-Key`. */
  acceptsKey?: boolean;
  /** The media type of the request body, if there is one. */
  mediaType?: string;
  /** The body. If there is a `mediaType`, it defaults to the parameters that are not in `query`. */
  body?: unknown;
  /** The names of the query parameters of an operation with a body. */
  query?: string[];
}

/** The names of a list's cursor parameter, and of the page's fields with the items and the next cursor. */
export interface Paging {
  cursor: string;
  items: string;
  next: string;
}

/** Encodes a path parameter. Throws a `TypeError` for a value that would select another route. */
export function segment(value: string | number): string {
  if (["", ".", ".."].includes(String(value ?? ""))) throw new TypeError(`"${value}" is not a valid ID or name`);
  return encodeURIComponent(value);
}

/** The handwritten part of the `Kaiwa` client, which adds a generated method for each operation. */
export class BaseClient {
  readonly #nodes: NodePool;
  readonly #sender: Sender;
  readonly #tokens: Credentials;
  #tenant: string | undefined;

  constructor(options: ClientOptions) {
    const urls = [options.url].flat();
    if (!urls[0] || !urls.every((url) => /^https?:\/\/[^/]+\/?$/.test(url))) {
      throw new TypeError(`url must be an origin such as https://chat.example.com, but is "${options.url}"`);
    }
    this.#nodes = new NodePool(urls[0]);
    this.#nodes.learn(urls);
    this.#sender = new Sender(this.#nodes, options);
    this.#tokens = tokenSource(options, this.#sender);
    this.#tenant = options.tenant;
  }

  /** Opens a real-time connection, which reconnects and resends automatically until you `close()` it. */
  async connect(options: Omit<ConnectionOptions, "nodes" | "tokens">): Promise<WatchingConnection> {
    if (!this.#tokens.token) await this.#tokens.renew?.();
    const connection = new WatchingConnection({ ...options, nodes: this.#nodes, tokens: this.#tokens });
    await connection.start();
    return connection;
  }

  /**
   * Yields the tenant's events in order as they happen, without gaps or duplicates, also if a node fails.
   * Needs `events:read`. Throws `cursor_expired` if the events that follow `after` are no longer retained.
   */
  async *streamEvents(options: StreamOptions = {}): AsyncGenerator<Schemas["Event"], void> {
    const { signal, retryForMs = STREAM_RETRY_MS } = options;
    const limits = { signal, retryForMs, timeoutMs: POLL_TIMEOUT_MS };
    // The first request does not wait. Retrying a long poll for `latest` would skip the events in between.
    let params = { after: options.after, types: options.types?.join(), wait_s: 0 };
    try {
      while (true) {
        const page = await this.callJson<{ events: Schemas["Event"][]; next: string }>(FEED, params, limits);
        for (const event of page.events) if (!signal?.aborted) yield event;
        params = { ...params, after: page.next, wait_s: POLL_S };
      }
    } catch (error) {
      if (!signal?.aborted) throw error;
    }
  }

  /** Posts a file to a conversation and returns the file's ID. If a node fails, the upload continues on another. */
  async uploadFile(conversation: string, file: File, options?: UploadOptions): Promise<string> {
    if (typeof file.name !== "string") throw new TypeError("the file needs a name: pass new File([blob], name)");
    const fetch: Fetcher["fetch"] = async (path, { method, headers, body, signal }) => {
      // Offsets make the other requests of an upload repeatable.
      if (method === "POST") headers = { ...headers, "idempotency-key": randomKey() };
      const request = { method, headers, body: body && (await bytesOf(body)) };
      const response = await this.#send(path, request, { isRepeatable: true, signal });
      // The server reports an upload's size, but not its name or conversation.
      const length = response.headers.get("upload-length");
      if (length && Number(length) !== file.size) throw new TypeError("resume refers to a file of another size");
      return response;
    };
    return upload({ fetch }, segment(conversation), file, options);
  }

  /** Returns the contents of a file. */
  async downloadFile(file: string, options?: RequestOptions): Promise<Blob> {
    const link = await this.request<Schemas["FileLink"]>("GET", `/v1/files/${segment(file)}/link`, undefined, options);
    return this.callBinary({ method: "GET", path: link.url }, {}, options);
  }

  /** Calls an operation that is newer than this package. A write is retried only if you pass an `idempotencyKey`. */
  request<Result = unknown>(method: string, path: `/${string}`, body?: unknown, options?: RequestOptions) {
    const mediaType = body === undefined ? undefined : "application/json";
    const acceptsKey = options?.idempotencyKey !== undefined;
    return this.callJson<Result>({ method: method.toUpperCase(), path, body, mediaType, acceptsKey }, {}, options);
  }

  protected async callJson<Result>(operation: Operation, params?: object, options?: RequestOptions): Promise<Result> {
    const response = await this.#call(operation, params, options);
    const text = await response.text();
    try {
      return text ? JSON.parse(text) : (undefined as Result);
    } catch {
      const detail = "the response is not JSON: check that `url` points to kaiwa";
      throw new ServerError({ code: "unexpected_response", status: response.status, detail });
    }
  }

  protected async callBinary(operation: Operation, params?: object, options?: RequestOptions): Promise<Blob> {
    return (await this.#call(operation, params, options)).blob();
  }

  protected async *callList<Item>(paging: Paging, operation: Operation, params?: object, options?: RequestOptions) {
    while (true) {
      const page = await this.callJson<Record<string, unknown>>(operation, params, options);
      if (page.incomplete) {
        const detail = "the search index is being rebuilt, so items are missing: try again later";
        throw new ServerError({ code: "list_incomplete", detail });
      }
      yield* page[paging.items] as Item[];
      if (page[paging.next] == null) return;
      params = { ...params, [paging.cursor]: page[paging.next] };
    }
  }

  protected async *callSync<Page extends { next: string; has_more: boolean }>(
    operation: Operation,
    params?: object,
    options?: RequestOptions,
  ): AsyncGenerator<Page, void> {
    while (true) {
      const page = await this.callJson<Page>(operation, params, options);
      yield page;
      if (!page.has_more) return;
      params = { ...params, after: page.next };
    }
  }

  async #call(operation: Operation, params: object = {}, options: RequestOptions = {}): Promise<Response> {
    const { method, mediaType, acceptsKey = false } = operation;
    const isRepeatable = acceptsKey || method === "GET";
    const unknown = Object.keys(options).filter((name) => !REQUEST_OPTIONS.includes(name));
    if (unknown.length) throw new TypeError(`unknown request options: ${unknown.join(", ")}`);
    if (!operation.path.startsWith("/")) throw new TypeError("the path must start with a slash");
    if (options.idempotencyKey && !isRepeatable)
      throw new TypeError("this operation does not support idempotency keys");

    checkHeaders({ "idempotency-key": options.idempotencyKey ?? "", ...options.headers });
    const headers = Object.fromEntries(new Headers(options.headers));
    if (acceptsKey) headers["idempotency-key"] ??= options.idempotencyKey ?? randomKey();
    if (mediaType) headers["content-type"] ??= mediaType;
    const { search, body } = await encode(operation, params);
    const path = await this.#withTenant(operation.path, options);
    return this.#send(path + search, { method, headers, body }, { ...options, isRepeatable });
  }

  async #withTenant(path: string, { signal, timeoutMs, retryForMs }: RequestOptions): Promise<string> {
    if (!path.includes("{tenant}")) return path;
    const options = { signal, timeoutMs, retryForMs };
    this.#tenant ??= (await this.request<Schemas["Me"]>("GET", "/v1/me", undefined, options)).tenant;
    return path.replace("{tenant}", segment(this.#tenant));
  }

  /** Authenticates a request, and repeats it once with a new token if the current one is refused. */
  async #send(path: string, request: PlainRequest, options: SendOptions): Promise<Response> {
    const sendWith = (token?: string) => {
      const headers = { ...(token && { authorization: `Bearer ${token}` }), ...request.headers };
      return this.#sender.send(path, { ...request, headers }, options);
    };
    if (!this.#tokens.token) await this.#tokens.renew?.(options);
    const { token } = this.#tokens;
    try {
      return await sendWith(token);
    } catch (error) {
      if (!(error instanceof AuthenticationError && this.#tokens.renew)) throw error;
      if (this.#tokens.token === token) await this.#tokens.renew(options);
      return sendWith(this.#tokens.token);
    }
  }
}

/** Divides the parameters between the query string and the body. */
async function encode({ mediaType, query, body }: Operation, params: object) {
  const pairs = new URLSearchParams();
  const fields: Record<string, unknown> = {};
  for (const [name, value] of Object.entries(params)) {
    if (mediaType && body === undefined && !query?.includes(name)) fields[name] = value;
    else if (value != null) pairs.set(name, String(value));
  }
  const search = `${pairs}` && `?${pairs}`;
  if (!mediaType) return { search };
  return { search, body: /[/+]json$/.test(mediaType) ? toJson(body ?? fields) : await bytesOf(body as Blob) };
}

/** `JSON.stringify` alone turns NaN and Infinity into `null`, which erases a field. */
function toJson(body: unknown): string {
  return JSON.stringify(body, (name, value) => {
    if (typeof value === "number" && !Number.isFinite(value)) throw new TypeError(`"${name}" must be a finite number`);
    return value;
  });
}

// React Native has neither `Blob.arrayBuffer` nor `crypto.randomUUID`.
const bytesOf = (blob: Blob) => new Response(blob).arrayBuffer();
const randomKey = () => `sdk_${randomId().toString(36)}_${randomId().toString(36)}`;
