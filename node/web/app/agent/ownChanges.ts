// The `assigned` and `unassigned` frames do not say who caused them, and users need no notice of their own actions.

import type { Command } from "@kaiwa/sdk";
import { api, getConnection } from "@/data";

/** How long after its response a change can still cause a frame. */
const ECHO_MS = 3000;
/** Stands for the conversations of a request whose path names none, such as a bulk update. */
const ANY = "*";
const ASSIGNING_COMMANDS: Command["type"][] = ["accept", "pull", "reopen", "resume", "unsnooze"];

const changes = new Map<string, string>();
const expire = ({ id }: { id: string }) => void setTimeout(() => changes.delete(id), ECHO_MS);
const targetOf = (command: Command) =>
  ASSIGNING_COMMANDS.includes(command.type) && "conversation" in command && command.conversation;

/** Records the user's changes until the returned function is called. */
export function trackOwnChanges(): () => void {
  const middleware: Parameters<typeof api.use>[0] = {
    onRequest({ id, request, schemaPath, params }) {
      if (request.method !== "GET" && schemaPath.startsWith("/v1/conversations"))
        changes.set(id, String(params.path?.conversation ?? ANY));
    },
    onResponse: expire,
    onError: expire,
  };
  api.use(middleware);
  const unsubscribe = getConnection().outbox.settled.subscribe(({ id, command }) => {
    const target = targetOf(command);
    if (!target) return;
    changes.set(id, target);
    expire({ id });
  });
  return () => {
    api.eject(middleware);
    unsubscribe();
  };
}

/** Returns whether this tab is changing a conversation, or has just done so. */
export function isOwnChange(conversation: string): boolean {
  const pending = getConnection().outbox.pending.map(({ command }) => targetOf(command));
  return [...changes.values(), ...pending].some((target) => target === conversation || target === ANY);
}
