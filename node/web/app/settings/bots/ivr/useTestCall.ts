import type { Schemas } from "@kaiwa/sdk";
import { useMutation } from "@tanstack/react-query";
import { useState } from "react";
import { api, unwrap, useNames } from "@/data";
import { inWorkspace } from "@/forms";
import { isMessageKey, serverSentence, t } from "@/i18n";
import { formatDuration } from "@/ui";
import type { Sender } from "../Bubble";
import { type Flow, toResource } from "../flow/model";

/** What the caller does. An empty answer is a timeout. */
export interface Answer {
  keys?: string;
  speech?: string;
}

export interface LogEntry {
  from: Sender;
  text?: string | null;
  recording?: string | null;
  language?: string;
}

type Request = Schemas["CallTestRequest"];
const takeTurn = (body: Request) =>
  unwrap(api.POST("/v1/admin/tenants/{tenant}/flows/try-call", { ...inWorkspace(), body }));
type Turn = Schemas["CallTestResponse"];

interface Call {
  flow: Flow;
  log: LogEntry[];
  /** The prompts of the last turn. */
  prompts: LogEntry[];
  trail: string[];
  last: Turn;
}

function entryOf(prompt: Turn["prompts"][number]): LogEntry {
  if (prompt.type !== "queue_status") return { ...prompt, from: "business" };
  const wait = prompt.wait_ms == null ? t("common.unknown") : formatDuration(prompt.wait_ms);
  return { from: "system", text: t("ivr.preview.status", { position: prompt.position, wait }) };
}

/** Runs a draft on the server, one answer at a time. */
export function useTestCall(flow: Flow, options: Pick<Request, "closed" | "language" | "attributes">) {
  const { queueName } = useNames();
  const [stored, setCall] = useState<Call>();
  // The server's state refers to steps by position, so an edit ends the call.
  const call = stored?.flow === flow ? stored : undefined;
  const turn = useMutation({
    gcTime: 0,
    async mutationFn(answer?: Answer): Promise<Call> {
      const previous = answer && call;
      const last = await takeTurn({ flow: toResource(flow), state: previous?.last.state, ...options, ...answer });
      const log = [...(previous?.log ?? [])];
      const note = (text?: string | null) => text && log.push({ from: "system", text });
      const text = answer?.keys || answer?.speech;
      if (text) log.push({ from: "customer", text: previous?.last.input?.sensitive ? "•".repeat(text.length) : text });
      else if (answer) note(t("bots.output.noInput"));
      note(last.message && t("ivr.preview.message", { text: last.message }));
      const prompts = last.prompts.map(entryOf);
      log.push(...prompts);
      note(last.error && serverSentence(last.error));
      const outcome = `ivr.preview.${last.then}`;
      if (isMessageKey(outcome))
        note([t(outcome), last.then !== "end" && last.queue && queueName(last.queue)].filter(Boolean).join(" · "));
      const visited = [...last.path, last.step ?? -1].flatMap((index) => flow.steps[index]?.name ?? []);
      return { flow, log, prompts, last, trail: [...(previous?.trail ?? []), ...visited] };
    },
  });
  return {
    call,
    error: turn.error,
    isPending: turn.isPending,
    /** Answers the current question, or starts a new call if `answer` is omitted. */
    send: (answer?: Answer) => turn.mutate(answer, { onSuccess: setCall }),
    hangUp() {
      turn.reset();
      setCall(undefined);
    },
  };
}
