export function isRecord(value: unknown): value is Record<string, unknown> {
  return typeof value === "object" && value !== null && !Array.isArray(value);
}

/** Compares JSON values. Key order does not matter, and a missing key equals `null`. */
export function isEqual(a: unknown, b: unknown): boolean {
  if (Array.isArray(a) && Array.isArray(b)) {
    return a.length === b.length && a.every((item, index) => isEqual(item, b[index]));
  }
  if (isRecord(a) && isRecord(b)) return Object.keys({ ...a, ...b }).every((key) => isEqual(a[key], b[key]));
  return (a ?? null) === (b ?? null);
}

/** Derives a resource name of at most `maxBytes` from a title, and numbers it if it is taken. */
export function uniqueName(title: string, taken: readonly string[], maxBytes = 64): string {
  const slug = (title.toLowerCase().match(/[\p{L}\p{N}]+/gu) ?? ["untitled"]).join("-");
  const stem = slug.slice(0, new TextEncoder().encodeInto(slug, new Uint8Array(maxBytes - 8)).read);
  let name = stem;
  for (let number = 2; taken.includes(name); number++) name = `${stem}-${number}`;
  return name;
}

/** Returns cryptographically random bytes in hexadecimal. */
export function randomHex(byteCount: number): string {
  const bytes = crypto.getRandomValues(new Uint8Array(byteCount));
  return Array.from(bytes, (byte) => byte.toString(16).padStart(2, "0")).join("");
}

/** Returns a random ID for an object that the client creates, such as `que_…`. */
export function newId(prefix: string): string {
  return `${prefix}_${randomHex(16)}`;
}
