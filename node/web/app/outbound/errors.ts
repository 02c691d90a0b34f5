import { ApiError, errorMessage, nextStep } from "@/data";
import { specificCode } from "@/data/errors";
import { isMessageKey, t } from "@/i18n";

/** Explains why a number cannot be called. */
export function dialError(error: unknown): string {
  const key = `dialer.error.${error instanceof ApiError ? specificCode(error) : ""}`;
  return isMessageKey(key) ? t(key, { next: nextStep() }) : errorMessage(error);
}
