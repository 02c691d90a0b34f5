import type { Schemas } from "@kaiwa/sdk";
import { useEffect, useRef, useState } from "react";
import { ApiError, api, errorMessage, unwrap } from "@/data";
import { inWorkspace } from "@/forms";
import { isMessageKey, serverSentence, t } from "@/i18n";
import type { Row } from "./recipients";

export const postMessage = (campaign: string, body: Schemas["CampaignRecipient"]) =>
  api.POST("/v1/admin/tenants/{tenant}/campaigns/{campaign}/messages", { ...inWorkspace({ campaign }), body });

const codeOf = (error: unknown) => (error instanceof ApiError ? error.code : "");

/** Says why a message was not sent. The server's own words name a missing or invalid value. */
export function refusalOf(error: unknown): string {
  const key = `outbound.refused.${codeOf(error)}`;
  if (isMessageKey(key)) return t(key);
  return error instanceof ApiError && error.code === "invalid_value"
    ? serverSentence(error.message, error.code)
    : errorMessage(error);
}

export interface Result {
  /** `unknown` means that the message may have been sent, so it is never sent again. */
  status: "sent" | "failed" | "unknown";
  reason?: string;
}

/** The refusals that apply to every recipient and pass with time. */
const PAUSES = ["too_fast", "agents_busy", "queue_closed"] as const;
/** The refusals that say nothing about the next recipient. */
const RECIPIENT_ERRORS = ["no_consent", "outside_hours", "invalid_value", "too_large"];

function sleep(ms: number, signal: AbortSignal) {
  return new Promise((resolve) => {
    if (signal.aborted) return resolve(undefined);
    AbortSignal.any([signal, AbortSignal.timeout(ms)]).addEventListener("abort", resolve);
  });
}

/** Sends a campaign to one row after another, at the pace that the server allows. `results` is by row number. */
export function useListSender(campaign: string) {
  const [results, setResults] = useState<Record<number, Result>>({});
  const [isRunning, setRunning] = useState(false);
  const [pause, setPause] = useState<(typeof PAUSES)[number]>();
  const [failure, setFailure] = useState<string>();
  const controller = useRef<AbortController>(undefined);
  useEffect(() => () => controller.current?.abort(), []);

  // Stopping never aborts a request, because its outcome would then be unknown.
  async function send({ recipient }: Row, signal: AbortSignal): Promise<Result | undefined> {
    while (!signal.aborted) {
      let retryAfterS = 1;
      try {
        const answer = await postMessage(campaign, recipient);
        retryAfterS = Number(answer.response.headers.get("retry-after")) || 1;
        await unwrap(answer);
        return { status: "sent" };
      } catch (error) {
        const reason = PAUSES.find((code) => code === codeOf(error));
        setPause(reason);
        if (reason) {
          await sleep(retryAfterS * 1000, signal);
          continue;
        }
        if (!RECIPIENT_ERRORS.includes(codeOf(error))) {
          setFailure(errorMessage(error));
          controller.current?.abort();
        }
        const isRefused = error instanceof ApiError && (error.status ?? 500) < 500;
        return isRefused
          ? { status: "failed", reason: refusalOf(error) }
          : { status: "unknown", reason: t("outbound.list.unknown.hint") };
      }
    }
    return undefined;
  }

  async function start(rows: Row[]) {
    controller.current = new AbortController();
    const { signal } = controller.current;
    setFailure(undefined);
    setRunning(true);
    setResults((all) => Object.fromEntries(Object.entries(all).filter(([, { status }]) => status !== "failed")));
    for (const row of rows) {
      const result = await send(row, signal);
      if (!result) break;
      setResults((all) => ({ ...all, [row.number]: result }));
    }
    setPause(undefined);
    setRunning(false);
  }

  function reset() {
    setResults({});
    setFailure(undefined);
  }
  return { results, isRunning, pause, failure, start, reset, stop: () => controller.current?.abort() };
}
