import { readFileSync } from "node:fs";
import type { Plugin } from "vite";

const MODULE = "virtual:emoji";
/** The newest version of Unicode Emoji to offer. A newer emoji would be an empty box on many recipients' devices. */
const VERSION_MAX = 14;
/** Emojibase's group of skin and hair swatches. */
const COMPONENTS = 2;
/** The languages whose keywords are included. They triple a language's size, and English ones are always searched. */
const WITH_KEYWORDS = ["en", "ja"];
const TONES = ["light", "medium-light", "medium", "medium-dark", "dark"];
/** Emojibase's directories, by the widget's language tag. It has no Arabic, Hebrew or Turkish. */
const DIRECTORIES: Record<string, string> = {
  ...Object.fromEntries(["de", "en", "es", "fr", "it", "ja", "ko", "nl", "pl", "pt"].map((tag) => [tag, tag])),
  "zh-Hans": "zh",
  "zh-Hant": "zh-hant",
};

interface Source {
  emoji: string;
  hexcode: string;
  label: string;
  tags?: string[];
  group?: number;
  order: number;
  version: number;
  skins?: { emoji: string; version: number }[];
}
type Messages = Record<"groups" | "skinTones", { key: string; message: string; order: number }[]>;

const read = <Content>(language: string, file: string): Content =>
  JSON.parse(
    readFileSync(
      new URL(`../node_modules/emojibase-data/${DIRECTORIES[language]}/${file}.json`, import.meta.url),
      "utf8",
    ),
  );

/** Returns the emoji to offer, by group. */
function groups(): Source[][] {
  const all = read<Source[]>("en", "data").filter(({ version }) => version <= VERSION_MAX);
  return read<Messages>("en", "messages")
    .groups.filter(({ order }) => order !== COMPONENTS)
    .map(({ order }) => all.filter(({ group }) => group === order).sort((a, b) => a.order - b.order));
}

/** Returns the emoji with `~` in each place of a skin tone, or nothing if it has no tones. */
function toneTemplate({ skins = [] }: Source): string[] {
  const [light] = skins.filter(({ emoji, version }) => version <= VERSION_MAX && !/[\u{1f3fc}-\u{1f3ff}]/u.test(emoji));
  return light ? [light.emoji.replaceAll("\u{1f3fb}", "~")] : [];
}

function namesIn(language: string) {
  const byCode = new Map(read<Source[]>(language, "data").map((source) => [source.hexcode, source]));
  const messages = read<Messages>(language, "messages");
  const line = (english: Source) => {
    const { label, tags = [] } = byCode.get(english.hexcode) ?? english;
    const keywords = WITH_KEYWORDS.includes(language) ? tags.filter((tag) => !label.split(" ").includes(tag)) : [];
    return [label, ...keywords].join("|");
  };
  return {
    groups: messages.groups.filter(({ order }) => order !== COMPONENTS).map(({ message }) => message),
    tones: TONES.map((tone) => messages.skinTones.find(({ key }) => key === tone)?.message),
    emoji: groups().flat().map(line),
  };
}

/** Provides `virtual:emoji` (see `widget/emoji/data.d.ts`) from Emojibase, with one chunk for each of `languages`. */
export function emojiData(languages = Object.keys(DIRECTORIES)): Plugin {
  return {
    name: "emoji-data",
    resolveId: { filter: { id: /^virtual:emoji/ }, handler: (id) => `\0${id}` },
    load: {
      filter: { id: new RegExp(`^\0${MODULE}`) },
      handler(id) {
        const language = id.slice(`\0${MODULE}/emoji-`.length);
        if (language) return `export default ${JSON.stringify(namesIn(language))};`;
        const characters = groups().map((group) => group.map((one) => [one.emoji, ...toneTemplate(one)].join("|")));
        const loaders = languages
          .filter((tag) => tag in DIRECTORIES)
          .map((tag) => `"${tag}": () => import("${MODULE}/emoji-${tag}")`);
        return `export const groups = ${JSON.stringify(characters)}; export const names = {${loaders}};`;
      },
    },
  };
}
