import { ApiError, errorMessage, nextStep } from "@/data";
import { isMessageKey, t } from "@/i18n";

/** Explains why a number cannot be called. */
export function dialError(error: unknown): string {
  const key = `dialer.error.${error instanceof ApiError ? error.code : ""}`;
  return isMessageKey(key) ? t(key, { next: nextStep() }) : errorMessage(error);
}
