/** Reads JSON from the tab's `sessionStorage`. Returns `undefined` if it is missing, corrupt or inaccessible. */
export function readStored<Value>(key: string): Value | undefined {
  try {
    return JSON.parse(sessionStorage.getItem(key) ?? "null") ?? undefined;
  } catch {
    return undefined;
  }
}

/** Writes JSON to the tab's `sessionStorage`. If the storage is full, the key is removed rather than left outdated. */
export function writeStored(key: string, value: unknown): void {
  try {
    sessionStorage.removeItem(key);
    sessionStorage.setItem(key, JSON.stringify(value));
  } catch (error) {
    console.warn(`${key} will not survive a reload`, error);
  }
}
