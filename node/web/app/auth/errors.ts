import { ApiError, errorMessage } from "@/data";
import { isMessageKey, type MessageKey, t } from "@/i18n";

/** Messages by error code, for a code that means something specific in one form. */
export type ErrorMessages = Partial<Record<string, MessageKey>>;

/** Returns the code of an API error, or the name of a WebAuthn exception. */
export function errorCode(error: unknown): string {
  if (error instanceof ApiError) return error.code;
  return error instanceof DOMException ? error.name : "";
}

/** Returns the explanation of an authentication error code, if the catalog has one. */
export function messageForCode(code: string): string | undefined {
  const key = `auth.error.${code}`;
  return isMessageKey(key) ? t(key) : undefined;
}

export function authErrorMessage(error: unknown, messages: ErrorMessages = {}): string {
  const specific = messages[errorCode(error)];
  return specific ? t(specific) : (messageForCode(errorCode(error)) ?? errorMessage(error));
}
