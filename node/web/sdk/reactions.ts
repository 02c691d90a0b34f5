/** The emoji of each reaction that the API names. */
export const REACTION_SYMBOLS = {
  thumbs_up: "👍",
  thumbs_down: "👎",
  check: "✅",
  eyes: "👀",
  thanks: "🙏",
  heart: "❤️",
  laugh: "😄",
  party: "🎉",
};
export type Reaction = keyof typeof REACTION_SYMBOLS;
