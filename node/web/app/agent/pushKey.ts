/** Holds the push subscription's owner, if a user has turned push on in this browser. */
export const PUSH_KEY = "kaiwa:push";
