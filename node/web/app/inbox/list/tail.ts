interface Page {
  conversations: { conversation: string }[];
}

/**
 * Returns the fetched pages that follow a watched page, after the watched page has changed from `before` to `after`. They
 * gain the rows that newer ones have pushed off its end, and lose the rows that have entered it.
 */
export function adjustTail<P extends Page>(tail: P[], before: P, after: P): P[] {
  const watched = new Set(after.conversations.map(({ conversation }) => conversation));
  const last = after.conversations.at(-1)?.conversation;
  // If the last row is new, the page has moved up to fill a gap, and nothing was pushed off.
  const end = before.conversations.findIndex(({ conversation }) => conversation === last);
  const pushedOff = end < 0 ? [] : before.conversations.slice(end + 1);
  return tail.map((page, index) => ({
    ...page,
    conversations: [...(index ? [] : pushedOff), ...page.conversations].filter((row) => !watched.has(row.conversation)),
  }));
}
