/** Starts a note that shares a draft, which follows as a quote. It is the same in every language. */
export const SHARED_MARK = "📝";

/** Returns the Markdown of the draft that a note shares, if it does. */
export function sharedDraftIn(note: string): string | undefined {
  if (!note.startsWith(SHARED_MARK)) return undefined;
  const quoted = note.split("\n").filter((line) => line.startsWith(">"));
  return quoted.map((line) => line.replace(/^> ?/, "")).join("\n") || undefined;
}
