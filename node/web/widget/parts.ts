/**
 * The optional parts of a conversation. Each is downloaded on first use, and does not count toward the widget's size
 * budget. A part that builds on `chat/` or `views/` cannot be listed here, so its user imports it on demand.
 */
export const parts = {
  audio: () => import("./audio"),
  call: () => import("./call"),
  cobrowse: () => import("./cobrowse"),
  emoji: () => import("./emoji"),
  interactive: () => import("./interactive"),
  markdown: () => import("./markdown"),
  push: () => import("./push"),
  survey: () => import("./survey"),
  visit: () => import("./visit"),
  voice: () => import("./voice"),
};

/** Logs a failure for the site's developer. Throwing would report it as an error of the host page. */
export function report(error: unknown): undefined {
  console.error("kaiwa:", error);
}

/** Loads the parts that show replies, because the node that serves them may fail during the conversation. */
export function preloadConversationParts(): void {
  for (const load of [parts.audio, parts.interactive, parts.markdown, parts.survey]) load().catch(report);
}
