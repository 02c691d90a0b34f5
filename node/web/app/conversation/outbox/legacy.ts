import { randomId } from "@kaiwa/sdk";
import { writeOutgoing } from "./store";

/** Moves a message or an email that version 1.0 left unsent into the outbox. */
export function convert(key: string): void {
  const old = JSON.parse(localStorage.getItem(key) ?? "null");
  if (!old) return;
  if (old.request) {
    // It keeps its ID, and so its idempotency keys.
    writeOutgoing({ ...old, kind: "email", state: "sending", queuedAt: old.dueAt });
  } else {
    const { type, conversation, body, mentions, afterSeq, at_ms, error = { code: "unconfirmed" } } = old;
    writeOutgoing({
      ...{ id: randomId(), conversation, queuedAt: at_ms, files: [], posted: { afterSeq }, error },
      kind: "message",
      state: "failed",
      mode: type === "message" ? "reply" : type,
      command: { type, conversation, body, mentions },
    });
  }
  localStorage.removeItem(key);
}
