import { isRecord } from "./values";

/** The fields whose secrets the server accepts only if they are limited to their destinations. */
const LIMITED_FIELD = /^\/resource(\/headers\/\d+\/secret|(\/http)?\/oauth\/client_secret)$/;

/** Returns the host of a URL, or of the first URL in an expression. */
function hostOf(text: string): string[] {
  const origin = /https?:\/\/[^/'"?#\s]+/.exec(text)?.[0] ?? "";
  return URL.canParse(origin) ? [new URL(origin).hostname] : [];
}

function hostsIn(value: unknown, keys: string[]): string[] {
  if (!isRecord(value)) return [];
  return Object.entries(value).flatMap(([key, item]) =>
    typeof item === "string" && keys.includes(key) ? hostOf(item) : hostsIn(item, keys),
  );
}

/** Returns the `hosts` for a secret that was typed into the field at `pointer`, if that field requires them. */
export function requiredHosts(resource: unknown, pointer: string): string[] | undefined {
  if (!LIMITED_FIELD.test(pointer)) return undefined;
  return [...new Set(hostsIn(resource, pointer.includes("/oauth/") ? ["url", "token_url"] : ["url"]))];
}
