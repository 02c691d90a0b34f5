// A custom chat UI. The SDK reconnects, resends unanswered messages, and keeps the transcript in order.

import { BaseClient, parseRich, type Schemas } from "@kaiwa/sdk";

const log = document.querySelector("[role=log]") as HTMLElement;
const status = document.querySelector("[role=status]") as HTMLElement;
const form = document.querySelector("form") as HTMLFormElement;
const input = document.querySelector("input") as HTMLInputElement;

const session = async () => (await fetch("/session")).json();
const { url, user } = await session();
// `BaseClient` is `Kaiwa` without the generated REST methods, which keeps the page small.
const kaiwa = new BaseClient({ url, token: async () => (await session()).token });
const connection = await kaiwa.connect({ storageKey: `chat:${user}` });
let entries: Schemas["TranscriptEntry"][] = [];

function line(className: string, textContent = ""): HTMLElement {
  return Object.assign(document.createElement("p"), { className, textContent });
}

function describe({ content }: Schemas["TranscriptEntry"]): HTMLElement | [] {
  switch (content.kind) {
    case "message": {
      const text = (parseRich(content.body) ?? content.body).text ?? "";
      return line(content.author.role === "customer" ? "sent" : "received", text);
    }
    case "joined":
      return line("notice", `${content.name ?? "An agent"} joined`);
    case "closed":
      return line("notice", "The conversation has ended");
    default:
      return []; // Newer servers add kinds.
  }
}

function render(): void {
  const pending = connection.outbox.pending.flatMap(({ command }) =>
    command.type === "start" ? line("sent pending", command.message?.text) : [],
  );
  log.replaceChildren(...entries.flatMap(describe), ...pending);
  log.scrollTop = log.scrollHeight;
}

connection.transcripts.changed.subscribe((conversation) => {
  entries = connection.transcripts.get(conversation).entries;
  render();
});
connection.outbox.settled.subscribe(render);
connection.statusChanged.subscribe((state, error) => {
  if (state === "closed") status.textContent = `Disconnected: ${error?.message}`;
  else status.textContent = state === "connected" ? "Connected" : "Reconnecting…";
});

form.onsubmit = (event) => {
  event.preventDefault();
  const text = input.value;
  form.reset();
  // `start` continues the customer's open conversation, if there is one.
  connection.command({ type: "start", message: { text } }).catch((error) => {
    input.value ||= text;
    status.textContent = `Not sent: ${error.message}`;
  });
  render();
};
form.inert = false;
