import type { Conversation } from "@kaiwa/sdk";
import { serverNote, t } from "@/i18n";

/** The message that is stored when an agent joins a call. It is a symbol, because its readers' languages differ. */
export const CALL_MARKER = "☎";

/** Adds a description to the call marker. Returns any other text unchanged. */
export const describeCallMarker = (text: string) => (text === CALL_MARKER ? `${text} ${t("calls.joined")}` : text);

/** The server's mark on a long SMS that arrived in parts. It is stored as English text, also by version 1.0. */
const JOINED_MARK = /^\[Joined from (\d+) parts\]/;
/** The start of the server's note in place of an email. A preview can end before the rest does. */
const NOT_IMPORTED = "This email was not imported: ";

/** Translates the mark at the start of a joined SMS. Returns any other text unchanged. */
export const describeJoinedMark = (text: string) =>
  text.replace(JOINED_MARK, (_, count: string) => t("conversation.joinedParts", { count }));

/** Returns the text of a conversation's preview. That of a phone call is usually the call marker. */
export function describePreview(preview?: { from: string; text: string } | null): string | undefined {
  if (preview?.from === "staff") return describeCallMarker(preview.text);
  if (preview?.from !== "customer") return preview?.text;
  if (preview.text.startsWith(NOT_IMPORTED)) return t("conversation.notImported");
  return describeJoinedMark(serverNote(preview.text));
}

/** Returns the channel to show for a conversation. That of a logged ticket says only how a reply would be sent. */
export function shownChannel({ channel, attributes }: Conversation): string {
  const kind = attributes?.["staff.logged_as"];
  return kind === "phone" || (kind === "task" && channel === "web_chat") ? kind : channel;
}

/** Returns what a conversation in a contact's history is about: its subject, or else the customer's first message. */
export const describeTopic = ({
  subject,
  first_question: text,
}: {
  subject?: string | null;
  first_question?: string | null;
}) => subject || (text ? describePreview({ from: "customer", text }) : undefined);
