import type { EntryContent, Schemas, TranscriptEntry } from "@kaiwa/sdk";

export type ChannelEvent = Extract<EntryContent, { kind: "channel_event" }>;
type NoteReaction = Extract<EntryContent, { kind: "note_reaction" }>;

/** A transcript entry, with the information that other entries add to it. */
export interface Row {
  entry: TranscriptEntry;
  startsDay: boolean;
  startsGroup: boolean;
  /** The headers of a message that is an email. */
  email?: Extract<Schemas["EntryContent"], { kind: "email" }>;
  /** The subject of the email before this one in the customer's thread. */
  previousSubject?: string;
  /** The entries of an email's attachments and original, or of a chat message's media. */
  files?: TranscriptEntry[];
  /** The notes that transcribe the audio of this message. */
  transcripts?: TranscriptEntry[];
  /** The latest redaction of an email's headers and files: its own sequence number, and that of the email entry. */
  redaction?: { seq: number; of: number };
  /** The reasons why delivery failed. An email can have one for each recipient. */
  failures?: Schemas["EntryContentUndelivered"][];
  /** What a messaging service says about the message. For an echo, this is the entry's own content. */
  details?: ChannelEvent;
  /** The message that this one replies to. */
  quoted?: Row;
  /** The message that this email forwards. */
  forwarded?: Row;
  edits?: ChannelEvent[];
  /** The latest edit or deletion by a member of staff. The row's entry already has the new text. */
  revision?: TranscriptEntry;
  /** Every change of a reaction, oldest first. */
  reactions?: ChannelEvent[];
  /** The reaction of a web chat's customer. */
  customerReaction?: NoteReaction["emoji"];
  /** The current reactions of staff to a note. */
  noteReactions?: NoteReaction[];
  /** Whether staff have pinned the message to the top. */
  isPinned?: boolean;
  /** Whether this is a rule's or macro's run in which an action failed. */
  hasFailedAction?: boolean;
  /** Whether this event closed the conversation as spam. */
  isSpam?: boolean;
  /** Whether the author deleted the message on the messaging service. */
  isDeleted?: boolean;
  /** Whether staff have moved the message to a new conversation. */
  isMoved?: boolean;
  failedDownloads?: Extract<Schemas["EntryContent"], { kind: "download_failed" }>[];
}

export type EmailRow = Row & Required<Pick<Row, "email">>;
