// A page's Content Security Policy lists the nodes that existed when it loaded. A worker gets its own policy with its
// script, so a newly loaded worker can reach the nodes that have joined since.

/** The callbacks of a WebSocket. */
export interface LinkEvents {
  open(): void;
  message(text: string): void;
  close(): void;
}

/** A WebSocket that is held by the page or by a worker. No event follows `close()`. */
export interface Link {
  send(text: string): void;
  close(): void;
}

/** The options of an HTTP request, in a form that can be repeated and passed to a worker. */
export interface PlainRequest {
  method: string;
  headers: Record<string, string>;
  body?: ArrayBuffer;
}

/** Opens a WebSocket from the current page or worker. */
export function openLink(url: string, events: LinkEvents): Link {
  const socket = new WebSocket(url, ["kaiwa.v1"]);
  socket.onopen = () => events.open();
  socket.onmessage = ({ data }) => events.message(data);
  socket.onclose = () => events.close();
  return {
    send(text) {
      if (socket.readyState === socket.OPEN) socket.send(text);
    },
    close() {
      socket.onopen = socket.onmessage = socket.onclose = null;
      socket.close();
    },
  };
}

/** Sends a request and reads the whole response, so that a connection that breaks midway fails here. */
export async function exchange(
  url: string,
  request: PlainRequest,
  signal?: AbortSignal,
): Promise<[ArrayBuffer | null, ResponseInit]> {
  // Under a `no-referrer` policy, some browsers send `Origin: null`, which the server refuses.
  const response = await fetch(url, { ...request, signal, referrerPolicy: "strict-origin" });
  const body = await response.arrayBuffer();
  return [body.byteLength ? body : null, { status: response.status, headers: [...response.headers] }];
}

/** Like `openLink`, through the relay worker. */
export function relayLink(worker: Worker, url: string, events: LinkEvents): Link {
  const { port1: port, port2 } = new MessageChannel();
  port.onmessage = ({ data: [event, text] }: MessageEvent<[keyof LinkEvents, string]>) => events[event](text);
  worker.postMessage({ url }, [port2]);
  return {
    send: (text) => port.postMessage(text),
    close() {
      port.onmessage = null;
      port.postMessage(null);
    },
  };
}

/** Like `exchange`, through the relay worker. */
export function relayExchange(
  worker: Worker,
  url: string,
  request: PlainRequest,
  signal: AbortSignal,
): ReturnType<typeof exchange> {
  const { port1: port, port2 } = new MessageChannel();
  worker.postMessage({ url, request }, [port2]);
  return new Promise((resolve, reject) => {
    signal.addEventListener("abort", () => reject(signal.reason));
    port.onmessage = ({ data }) => {
      port.close();
      if (typeof data === "string") reject(new Error(data));
      else resolve(data);
    };
  });
}
