import type { Schemas } from "@kaiwa/sdk";
import { RICH } from "../../sdk/rich";

export { RICH };
export const MARKDOWN = "text/markdown";

/** The displayable parts of a message of any media type. */
export interface MessageParts {
  text: string;
  isMarkdown?: boolean;
  /** The text before the agent translated it. */
  original?: string;
  /** A `geo:` URI. */
  place?: string;
  hasSticker?: boolean;
  /** The name of the messaging service's template that `text` was rendered from. */
  template?: string;
  choices?: string[];
  /** Whether the message has parts that `InteractiveContent` shows. */
  isInteractive?: boolean;
}

const asString = (value: unknown) => (typeof value === "string" ? value : undefined);
const asArray = (value: unknown): unknown[] => (Array.isArray(value) ? value : []);
const isRecord = (value: unknown): value is Record<string, unknown> => typeof value === "object" && value !== null;

/** Parses an untrusted message body. Malformed rich content is returned as plain text. */
export function parseBody({ text, media_type }: Schemas["Text"]): MessageParts {
  if (media_type !== RICH) return { text, isMarkdown: media_type === MARKDOWN };
  let rich: unknown;
  try {
    rich = JSON.parse(text);
  } catch {
    return { text };
  }
  if (!isRecord(rich)) return { text };
  return {
    text: asString(rich.text) ?? "",
    original: asString(rich.original),
    place: asString(rich.place),
    hasSticker: isRecord(rich.sticker) && Object.keys(rich.sticker).length > 0,
    template: isRecord(rich.template) ? asString(rich.template.name) : undefined,
    choices: asArray(rich.choices).flatMap((choice) => asString(choice) ?? []),
    isInteractive: [
      asArray(rich.cards)[0],
      asArray(rich.form)[0],
      rich.slots,
      rich.options,
      rich.cart,
      rich.answer,
    ].some(isRecord),
  };
}
