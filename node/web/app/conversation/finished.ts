import { type Conversation, Emitter } from "@kaiwa/sdk";

/** Announces that the user is done with a conversation for now: they resolved it, set it aside or marked it as spam. */
export const finished = new Emitter<[Conversation]>();
