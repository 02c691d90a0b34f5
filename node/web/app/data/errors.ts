import { isMessageKey, serverSentence, serverText, t, translateReason } from "@/i18n";
import { nextStep } from "./help";

/** Codes that mean the same to a user as another code. */
const ALIASES: Record<string, string> = {
  draining: "no_leader",
  not_ready: "no_leader",
  stopping: "no_leader",
  node_unreachable: "no_leader",
  overloaded: "rate_limited",
  body_too_slow: "body_unreadable",
  token_expired: "session_expired",
  unauthenticated: "session_expired",
  too_old: "outcome_unknown",
  epoch_missing: "stale_epoch",
};

/** Returns an error's code. For an agent who has no capacity, it is that of the cause, if the server names one. */
export function specificCode({ code, errors }: { code?: unknown; errors?: { code?: string }[] }): string {
  return (code === "no_capacity" && errors?.[0]?.code) || String(code);
}

/**
 * Returns a sentence for the user about any thrown value. An API error that is not in the catalog, such as a failed
 * validation, includes the server's description, because that names the problem.
 */
export function errorMessage(error: unknown): string {
  if (!(error instanceof Object && "code" in error && typeof error.code === "string")) return t("errors.internal");
  const detail = String(("detail" in error ? error.detail : "message" in error ? error.message : undefined) ?? "");
  const key = `errors.${ALIASES[error.code] ?? specificCode(error)}`;
  if (isMessageKey(key)) return t(key, { detail, reason: serverText(detail), next: nextStep() });
  // Only other languages load these general sentences. They lead a description that has no translation.
  if ("status" in error && error.status === 404 && isMessageKey("reasons.code.not_found"))
    return t("reasons.code.not_found");
  if (!detail) return t("errors.internal");
  if (isMessageKey(`reasons.code.${error.code}`) && !translateReason(detail)) return serverSentence(detail, error.code);
  return t("errors.other", { reason: serverText(detail) });
}
