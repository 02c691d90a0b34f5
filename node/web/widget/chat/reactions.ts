import type { TranscriptEntry } from "@kaiwa/sdk";
import type { Reaction } from "../../sdk/reactions";
import { memo } from "../dom";

/** Returns the customer's current reactions, by the sequence number of the reply. */
export const reactionsIn = memo((entries: TranscriptEntry[]) => {
  const reactions = new Map<number, Reaction | undefined>();
  for (const { content } of entries) {
    if (content.kind === "customer_reaction") reactions.set(content.of, content.removed ? undefined : content.emoji);
  }
  return reactions;
});
