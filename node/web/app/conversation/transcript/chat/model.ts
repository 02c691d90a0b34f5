import type { EntryContent, Schemas, TranscriptEntry } from "@kaiwa/sdk";
import { parseBody } from "@/data/body";
import { REACTION_SYMBOLS } from "../../../../sdk/reactions";
import type { ChannelEvent, Row } from "../types";

type ChatMessage = Schemas["ChatMessage"];

/** The server's replacement for the text of a redacted or deleted message. */
const REDACTED = "[redacted]";
/** A message that took longer than this to arrive is marked as delayed. */
const PROMPT_DELIVERY_MS = 60_000;

/** Returns the content of a message, an echo or an edit. */
export const messageOf = (event?: ChannelEvent): ChatMessage | undefined =>
  event && "message" in event.action ? event.action.message : undefined;

/** Returns whether an entry is a message that the business sent outside kaiwa. */
export const isEcho = ({ content }: TranscriptEntry) =>
  content.kind === "channel_event" && content.action.type === "echo";

/** Returns when the author sent a message, according to the service. Its clock may be ahead of the server's. */
export const sentAt = ({ entry, details }: Row) => Math.min(entry.at_ms, details?.at_ms ?? Infinity);

export const isDelayed = (row: Row) => row.entry.at_ms - sentAt(row) > PROMPT_DELIVERY_MS;

/** A file of a message. It is still downloading unless it has `stored` or `failure`. */
export interface Media {
  id: string;
  kind: Schemas["MediaKind"];
  name?: string | null;
  stored?: Extract<EntryContent, { kind: "file" }>;
  failure?: string;
}

function mediaOf(row: Row, event?: ChannelEvent): Media[] {
  return (event?.files ?? []).flatMap((id, index) => {
    const { kind = "document", name, source } = messageOf(event)?.media?.[index] ?? {};
    const stored = row.files
      ?.flatMap(({ content }) => (content.kind === "file" ? [content] : []))
      .find(({ file }) => file === id);
    const failure = row.failedDownloads?.find(({ file }) => file === id)?.why;
    // A redaction removes the source.
    return stored || source ? [{ id, kind, name, stored, failure }] : [];
  });
}

/** The content of a message as it was sent, or after one of its edits. */
export interface Version {
  text: string;
  items: Schemas["ChatItem"][];
  media: Media[];
}

const isEmpty = ({ text, items, media }: Version) => !text && !items.length && !media.length;

function versionOf(row: Row, event?: ChannelEvent): Version {
  const { text = "", items = [] } = messageOf(event) ?? {};
  // Some services repeat a button's label as the text.
  const isRepeated = items.some((item) => item.type === "button" && item.label?.trim() === text.trim());
  const shown = text && event?.abridged ? `${text} […]` : text;
  return { text: isRepeated ? "" : shown, items, media: mediaOf(row, event) };
}

/** Returns the current content of a message, and its earlier versions from the oldest on. */
export function versionsOf(row: Row): { current: Version; earlier: Version[] } {
  const { entry, details, edits = [] } = row;
  let current = versionOf(row, details);
  // The body has the text and a plain rendering of the items, so it stands in for both if they are incomplete.
  if ("body" in entry.content && (!details || details.abridged))
    current = { ...current, text: parseBody(entry.content.body).text, items: [] };
  else if (isEmpty(current) && (details?.abridged || details?.files.length)) current = { ...current, text: REDACTED };
  const earlier: Version[] = [];
  for (const next of edits.map((edit) => versionOf(row, edit))) {
    if (isEmpty(next)) continue;
    // An edit without files changes only the caption.
    earlier.push(next.media.length ? current : { ...current, media: [] });
    current = next.media.length ? next : { ...next, media: current.media };
  }
  return { current, earlier };
}

/** Returns whether a deleted message's content is gone. A legal hold preserves it. */
export const isErased = (row: Row) => Boolean(row.isDeleted) && versionsOf(row).current.text === REDACTED;

/** Returns the text by which a quote or a dialog identifies a message. */
export function excerptOf(row: Row): string {
  const { content } = row.entry;
  if (content.kind === "file") return content.name;
  const { text, media } = versionsOf(row).current;
  return text || media[0]?.stored?.name || ("body" in content ? parseBody(content.body).text : "");
}

/** Returns the current reactions to a message, each with the group members who chose it. */
export function reactionsOf({ reactions = [], customerReaction }: Row): { emoji: string; members: string[] }[] {
  const latest = new Map(reactions.map(({ member, action }) => [member ?? "", "emoji" in action && action.emoji]));
  if (customerReaction) latest.set("", REACTION_SYMBOLS[customerReaction]);
  const byEmoji = new Map<string, string[]>();
  for (const [member, emoji] of latest) if (emoji) byEmoji.set(emoji, [...(byEmoji.get(emoji) ?? []), member]);
  return [...byEmoji].map(([emoji, members]) => ({ emoji, members }));
}

/** Returns a link to a map, unless the coordinates are not numbers. */
export function mapUrl(latitude: string, longitude: string): string | undefined {
  if (![latitude, longitude].every((degrees) => /^-?\d+(\.\d+)?(e-\d+)?$/.test(degrees))) return undefined;
  return `https://www.openstreetmap.org/?mlat=${latitude}&mlon=${longitude}#map=16/${latitude}/${longitude}`;
}
