import type { Schemas } from "@kaiwa/sdk";

type Place = Pick<URL, "origin" | "pathname" | "search" | "hash">;

/** Decodes `%E3%81%82`, so that a pattern can be written with or without escapes. A trailing slash does not count. */
function normalize(text: string): string {
  const trimmed = text.replace(/(.)\/(?=[?#]|$)/, "$1");
  try {
    return decodeURI(trimmed);
  } catch {
    return trimmed;
  }
}

/** Matches a path or a whole address, in which `*` stands for any characters, against the parts that it has. */
export function matchesPage(pattern: string, { origin, pathname, search, hash }: Place): boolean {
  const part = (mark: string, text: string) => (pattern.includes(mark) ? text : "");
  const page = normalize(part("://", origin) + pathname + part("?", search) + part("#", hash));
  const source = normalize(pattern).replace(/[\\^$.|?+()[\]{}]/g, "\\$&");
  // `/help/*` includes `/help`.
  return new RegExp(`^${source.replace(/\/\*$/, "(/*)?").replace(/\*+/g, ".*")}$`).test(page);
}

function device(): Schemas["WidgetDevice"] {
  if (!matchMedia("(pointer: coarse)").matches) return "desktop";
  return Math.min(screen.width, screen.height) < 600 ? "phone" : "tablet";
}

/** Returns whether a widget or a proactive message is meant for the current page and device. */
export function isTargeted({ targeting, page }: Pick<Schemas["ProactiveMessage"], "targeting" | "page">): boolean {
  const { pages = [], excluded_pages = [], devices = [] } = targeting ?? {};
  const wanted = page ? [page, ...pages] : pages;
  const matches = (pattern: string) => matchesPage(pattern, location);
  return (
    (!wanted.length || wanted.some(matches)) &&
    !excluded_pages.some(matches) &&
    (!devices.length || devices.includes(device()))
  );
}
