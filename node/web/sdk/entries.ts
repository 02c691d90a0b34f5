import type { EntryContent, TranscriptEntry } from "./types";

const MALFORMED = "malformed";

function hasEssentials(content: EntryContent | undefined): boolean {
  switch (content?.kind) {
    case undefined:
      return false;
    case "message":
      return typeof content.body?.text === "string" && typeof content.author?.role === "string";
    case "note":
    case "whisper":
      return typeof content.body?.text === "string";
    case "file":
      return typeof content.author?.role === "string";
    case "email":
      return typeof content.from?.address === "string" && Array.isArray(content.attachments);
    case "channel_event":
      return typeof content.action?.type === "string" && Array.isArray(content.files);
    case "redacted":
      return typeof content.replacement?.text === "string";
    default:
      return true;
  }
}

/**
 * Replaces content that lacks its kind, author or text, so that code that scans a transcript can rely on them. To that
 * code, the replacement looks like a kind from a newer server.
 */
export function checkEntry<Entry extends TranscriptEntry>(entry: Entry): Entry {
  return hasEssentials(entry.content) ? entry : asMalformed(entry);
}

/** Replaces the content of an entry that cannot be read. */
export function asMalformed<Entry extends TranscriptEntry>(entry: Entry): Entry {
  return { ...entry, content: { kind: MALFORMED } };
}

/** Returns whether `checkEntry` has replaced an entry's content. */
export const isMalformed = ({ content }: TranscriptEntry) => (content.kind as string) === MALFORMED;
