// A page's Content Security Policy lists the nodes that existed when it loaded. A worker gets its own policy with its
// script, so a newly loaded worker can reach the nodes that have joined since.

/** How frames travel: over a WebSocket, or as HTTP requests with server-sent events or polling for the replies. */
export type Transport = "websocket" | "sse" | "polling";

/** A class with the interface of the browser's `WebSocket`. */
export type WebSocketClass = new (url: string, protocols: string[]) => { send(text: string): void; close(): void };

/** The callbacks of a link. */
export interface LinkEvents {
  open(): void;
  message(text: string): void;
  close(): void;
}

/** An ordered, two-way channel to one node. No event follows `close()`. */
export interface Link {
  readonly transport: Transport;
  send(text: string): void;
  close(): void;
}

/** The options of an HTTP request, in a form that can be repeated and passed to a worker. */
export interface PlainRequest {
  method: string;
  headers: Record<string, string>;
  body?: ArrayBuffer | string;
  keepalive?: boolean;
}

/** Opens a WebSocket from the current page or worker. */
export function openLink(url: string, events: LinkEvents, Socket: WebSocketClass = WebSocket): Link {
  const socket = new Socket(url, ["kaiwa.v1"]) as WebSocket;
  socket.onopen = () => events.open();
  socket.onmessage = ({ data }) => events.message(data);
  // A socket that a Content Security Policy forbids reports only an error.
  socket.onclose = socket.onerror = () => events.close();
  return {
    transport: "websocket",
    send(text) {
      if (socket.readyState === socket.OPEN) socket.send(text);
    },
    close() {
      socket.onopen = socket.onmessage = socket.onclose = null;
      socket.onerror = () => {}; // The `ws` package throws errors that have no listener.
      socket.close();
    },
  };
}

/** Sends a request and reads the whole response, so that a connection that breaks midway fails here. */
export async function exchange(url: string, request: PlainRequest, signal?: AbortSignal): Promise<Response> {
  // Under a `no-referrer` policy, some browsers send `Origin: null`, which the server refuses.
  const response = await fetch(url, { ...request, signal, referrerPolicy: "strict-origin" });
  await response.clone().arrayBuffer();
  return response;
}

/** Like `openLink`, through the relay worker. @internal */
export function relayLink(worker: Worker, url: string, events: LinkEvents): Link {
  const { port1: port, port2 } = new MessageChannel();
  port.onmessage = ({ data: [event, text] }: MessageEvent<[keyof LinkEvents, string]>) => events[event](text);
  worker.postMessage({ url }, [port2]);
  return {
    transport: "websocket",
    send: (text) => port.postMessage(text),
    close() {
      port.onmessage = null;
      port.postMessage(null);
    },
  };
}

/** Like `exchange`, through the relay worker. @internal */
export function relayExchange(
  worker: Worker,
  url: string,
  request: PlainRequest,
  signal: AbortSignal,
): Promise<Response> {
  const { port1: port, port2 } = new MessageChannel();
  worker.postMessage({ url, request }, [port2]);
  return new Promise((resolve, reject) => {
    signal.addEventListener("abort", () => reject(signal.reason));
    port.onmessage = ({ data }) => {
      port.close();
      if (typeof data === "string") reject(new Error(data));
      else resolve(new Response(...data));
    };
  });
}
