import type { Conversation } from "@kaiwa/sdk";

/** Returns the colleagues who joined by invitation, and so can take over the call. */
export const guestsOf = ({ participants = [] }: Conversation) =>
  participants.filter(({ role }) => role === "consult" || role === "conference");
