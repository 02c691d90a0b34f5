/** The emoji and their names, which `scripts/emoji-plugin.ts` generates. */
declare module "virtual:emoji" {
  export interface Names {
    groups: string[];
    /** The five skin tones, from light to dark. */
    tones: string[];
    /** The name and keywords of each emoji, separated by `|`, in the order of `groups`. */
    emoji: string[];
  }
  /** The emoji by group. One that has skin tones is followed by `|` and its form with `~` in place of the tone. */
  export const groups: string[][];
  /** Loads the names, by language tag. */
  export const names: Record<string, () => Promise<{ default: Names }>> & { en(): Promise<{ default: Names }> };
}
