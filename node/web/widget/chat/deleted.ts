import type { EntryContent } from "@kaiwa/sdk";

/** Returns whether nothing remains of a message, because its author unsent it or it was redacted as a whole. */
export const isDeleted = (content: EntryContent) =>
  content.kind === "message" &&
  (content.body.text === "[redacted]" || (content.body.text === "[deleted]" && content.author.role !== "customer"));
