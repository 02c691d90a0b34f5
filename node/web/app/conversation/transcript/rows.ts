import { asMalformed, isMalformed, type Schemas, type TranscriptEntry } from "@kaiwa/sdk";
import { isDelayed, isEcho } from "./chat/model";
import type { ChannelEvent, Row } from "./types";

/** Consecutive messages of one author form a group if they are at most this far apart. */
const GROUP_GAP_MS = 5 * 60_000;

/** Identifies a message in a transcript, which can include merged conversations. */
export const anchorOf = ({ entry }: Row) => `${entry.conversation}-${entry.seq}`;

/** Returns the entry of one of an email's files, once it is stored. */
export const fileEntryOf = ({ files }: Row, file?: string | null) =>
  files?.find(({ content }) => content.kind === "file" && content.file === file);

/** Returns a parameter of a note that the server wrote about audio. See `node/core/protocol/src/audio_notes.rs`. */
export const audioNote = ({ content }: TranscriptEntry, name: "event" | "transcript-of") =>
  content.kind === "note" && content.api_key === "voice" ? content.body.media_type?.split(`; ${name}=`)[1] : undefined;

/** Returns the author of a message, note, whisper or file, or `undefined` for an event. */
export function authorOf(entry: TranscriptEntry): Schemas["Party"] | undefined {
  const { content } = entry;
  if (isEcho(entry)) return { role: "system" };
  if (content.kind === "message" || content.kind === "file") return content.author;
  if (content.kind === "whisper") return { role: "agent", agent: content.agent };
  if (content.kind !== "note" || audioNote(entry, "event")) return undefined;
  return content.agent ? { role: "agent", agent: content.agent } : { role: "supervisor", api_key: content.api_key };
}

/** How a message is presented. Customers see only `incoming` and `outgoing` ones. */
export type Tone = "incoming" | "outgoing" | "note" | "whisper" | "thirdParty";

/** Returns the tone of an entry, or `undefined` for an event. */
export function toneOf(entry: TranscriptEntry): Tone | undefined {
  const { content } = entry;
  if (content.kind === "note" || content.kind === "whisper") return content.kind;
  if (content.kind === "file" && content.private) return "note";
  const role = authorOf(entry)?.role;
  if (role === "third_party") return "thirdParty";
  return role && (role === "customer" || role === "external" ? "incoming" : "outgoing");
}

/** Returns whether a member of staff deleted their message or note. */
export const isUnsent = ({ revision }: Row) => revision?.content.kind === "entry_revised" && revision.content.deleted;

/** Returns whether an entry is a message or file from outside the team. */
export const isInbound = (entry: TranscriptEntry) => ["incoming", "thirdParty"].includes(toneOf(entry) ?? "");

/** Returns whether an entry is the stored original of an email. It remains after a redaction has deleted its file. */
export const isOriginalEmail = ({ content }: TranscriptEntry) => content.kind === "file" && content.name === "mail.eml";

const groupOf = ({ entry, details }: Row) =>
  [
    entry.conversation,
    toneOf(entry),
    isEcho(entry),
    details?.member,
    Object.values(authorOf(entry) ?? {}).sort(),
  ].join();
const dayOf = (entry: TranscriptEntry) => new Date(entry.at_ms).toDateString();

/** Services deliver events out of order. An event without a time counts as the latest. */
function insertByTime(events: ChannelEvent[] = [], event: ChannelEvent): ChannelEvent[] {
  const index = events.findLastIndex(({ at_ms }) => (at_ms ?? 0) <= (event.at_ms ?? Infinity)) + 1;
  return [...events.slice(0, index), event, ...events.slice(index)];
}

/** Adds an event from a messaging service to the message that it belongs to. Returns that row, if there is one. */
function foldChannelEvent(event: ChannelEvent, bySeq: Map<number, Row>): Row | undefined {
  const { type } = event.action;
  const row = bySeq.get((type === "message" ? event.of : event.target) ?? 0);
  if (!row || !authorOf(row.entry)) return undefined;
  if (type === "message") Object.assign(row, { details: event, quoted: bySeq.get(event.target ?? 0) });
  else if (type === "edit") row.edits = insertByTime(row.edits, event);
  else if (type === "reaction") row.reactions = insertByTime(row.reactions, event);
  else if (type === "deletion") row.isDeleted = true;
  else return undefined;
  return row;
}

/** Returns the sequence number of the last change to a scheduled reply, or `undefined` if none is left to send. */
export function scheduledVersion(entries: readonly TranscriptEntry[]): number | undefined {
  const unsent = new Set<number>();
  let version: number | undefined;
  for (const { content, seq } of entries) {
    if (content.kind !== "scheduled_reply") continue;
    if (content.status === "sent" || content.status === "canceled") unsent.delete(content.reply);
    else unsent.add(content.reply);
    version = seq;
  }
  return unsent.size ? version : undefined;
}

/**
 * Groups entries, and folds those that describe a message, such as a delivery failure, into its row.
 *
 * An entry that cannot be read becomes a malformed row. Code that scans all rows must therefore use only what
 * `checkEntry` guarantees, and get anything else from a field of the row that is set here.
 */
export function buildRows(entries: readonly TranscriptEntry[]): Row[] {
  const rows: Row[] = [];
  const bySeq = new Map<number, Row>();
  /** The latest email or chat message that lists each file. A forward lists the files of an earlier email again. */
  const byFile = new Map<string, Row>();
  let subject: string | undefined;
  /** Marking as spam also closes, and both entries have the same time. */
  const spamTimes = new Set<number>();
  function addRow(entry: TranscriptEntry): Row {
    const row = { entry, startsDay: true, startsGroup: true };
    rows.push(row);
    bySeq.set(entry.seq, row);
    return row;
  }
  function read(entry: TranscriptEntry, index: number): void {
    const { content } = entry;
    // The notice that carries a revision's text reports no redaction.
    if (content.kind === "redacted" && entries[index - 1]?.content.kind === "entry_revised") return;
    const target = "of" in content ? bySeq.get(content.of ?? 0) : content.kind === "file" && byFile.get(content.file);
    const spoken = bySeq.get(Number(audioNote(entry, "transcript-of")));
    if (spoken && !spoken.email) {
      spoken.transcripts = [...(spoken.transcripts ?? []), entry];
    } else if (content.kind === "channel_event") {
      const row = foldChannelEvent(content, bySeq) ?? addRow(entry);
      if (isEcho(entry)) Object.assign(row, { details: content, quoted: bySeq.get(content.target ?? 0) });
      if (authorOf(row.entry)) for (const file of content.files) byFile.set(file, row);
      bySeq.set(entry.seq, row);
    } else if (content.kind === "download_failed" && target && authorOf(target.entry)) {
      target.failedDownloads = [...(target.failedDownloads ?? []), content];
    } else if (content.kind === "email" && target) {
      Object.assign(target, { email: content, previousSubject: subject, forwarded: bySeq.get(content.forwarded ?? 0) });
      if (content.side == null && !content.automatic) subject = content.subject || subject;
      for (const { file } of content.attachments) byFile.set(file, target);
      if (content.original) byFile.set(content.original, target);
      bySeq.set(entry.seq, target);
    } else if (content.kind === "file" && target) {
      target.files = [...(target.files ?? []), entry];
      if (!target.email) bySeq.set(entry.seq, target);
    } else if (content.kind === "redacted" && target && (target.entry.seq !== content.of || target.isDeleted)) {
      target.redaction = { seq: entry.seq, of: content.of };
    } else if (content.kind === "entry_revised" && target) {
      target.revision = entry;
      bySeq.set(entry.seq, target);
    } else if (content.kind === "undelivered" && target) {
      target.failures = [...(target.failures ?? []), content];
    } else if (content.kind === "split") {
      if (target && content.direction === "into") target.isMoved = true;
      addRow(entry);
    } else if (content.kind === "customer_changed") {
      // The entry before it marks a new thread, on the same channel.
      if (rows.at(-1)?.entry.content.kind === "channel_changed") rows.pop();
      addRow(entry);
    } else if (content.kind === "scheduled_reply") {
      // Any other status shows as the reply itself.
      if (content.status === "canceled") addRow(entry);
    } else if (content.kind === "customer_reaction") {
      if (target) target.customerReaction = content.removed ? undefined : content.emoji;
    } else if (content.kind === "note_reaction") {
      if (!target) return;
      const others = (target.noteReactions ?? []).filter(
        ({ agent, emoji }) => agent !== content.agent || emoji !== content.emoji,
      );
      target.noteReactions = content.removed ? others : [...others, content];
    } else if (content.kind === "entry_pinned") {
      if (target) target.isPinned = content.pinned;
    } else if (content.kind === "automation") {
      addRow(entry).hasFailedAction = content.results.some(hasFailed);
    } else if (!isOriginalEmail(entry)) {
      if (content.kind === "updated" && content.change.field === "spam" && content.change.value)
        spamTimes.add(entry.at_ms);
      addRow(entry);
    }
  }
  for (const [index, entry] of entries.entries()) {
    const count = rows.length;
    try {
      read(entry, index);
    } catch {
      rows.length = count;
      addRow(asMalformed(entry));
    }
  }
  // A message's group member and time are known only from a later entry.
  for (const [index, row] of rows.entries()) {
    if (row.entry.content.kind === "closed") row.isSpam = spamTimes.has(row.entry.at_ms);
    const last = rows[index - 1];
    if (!last || dayOf(last.entry) !== dayOf(row.entry)) continue;
    const isApart = row.entry.at_ms - last.entry.at_ms > GROUP_GAP_MS || isDelayed(row) || isDelayed(last);
    row.startsDay = false;
    row.startsGroup = isApart || Boolean(last.email) || groupOf(last) !== groupOf(row);
  }
  return rows;
}

/** Returns the files that were attached to messages, each once. The stored parts of an email are not among them. */
export function attachmentsOf(rows: Row[]) {
  const all = rows.flatMap(({ entry, email, files = [] }) => {
    const stored = [entry, ...files].flatMap(({ content }) => (content.kind === "file" ? [content] : []));
    // The files of an outbound email need no entries of their own.
    const sent = email && !isInbound(entry) ? email.attachments : [];
    return [...stored, ...sent].filter(({ file }) => file !== email?.original && file !== email?.content);
  });
  return [...new Map(all.map(({ file, name, bytes }) => [file, { file, name, bytes }])).values()];
}

/** Returns the reminders that `agent` has set for after `now` and not canceled, earliest first. */
export function pendingReminders(rows: Row[], agent: string, now: number) {
  const own = rows.flatMap(({ entry: { content } }) =>
    content.kind === "reminder" && content.agent === agent ? [content] : [],
  );
  return [...new Map(own.map((reminder) => [reminder.remind_at_ms, reminder])).values()]
    .filter(({ canceled, remind_at_ms }) => !canceled && remind_at_ms > now)
    .sort((a, b) => a.remind_at_ms - b.remind_at_ms);
}

/** Keeps the messages between the customer and the team, and the merged conversations that hold more of them. */
export function withoutInternal(rows: Row[]): Row[] {
  return rows
    .filter(
      ({ entry, email }) =>
        entry.content.kind === "merged" ||
        (["incoming", "outgoing"].includes(toneOf(entry) ?? "") && email?.side == null),
    )
    .map((row, index, kept) => ({ ...row, startsDay: dayOf(row.entry) !== dayOf((kept[index - 1] ?? row).entry) }));
}

/** Returns whether an action failed. Leaving an automated email or an internal ticket unanswered is intended. */
export const hasFailed = ({ error }: Pick<Schemas["ActionResult"], "error">) =>
  Boolean(error && !["automated_sender", "internal_ticket"].includes(error.code));

/** Events that carry something an agent must not miss. They are never folded. */
const PROMINENT = [
  "reopened",
  "merged",
  "split",
  "customer_changed",
  "transcript_emailed",
  "referenced",
  "rated",
  "rating_exclusion",
  "undelivered",
  "callback_requested",
  "channel_changed",
  "channel_event",
  "download_failed",
  "note",
];
/** How long after an SLA alert a rule's run counts as its effect. Entries do not record their trigger. */
const EFFECT_MS = 60_000;

function isFoldable({ entry, hasFailedAction }: Row): boolean {
  return !authorOf(entry) && !isMalformed(entry) && !hasFailedAction && !PROMINENT.includes(entry.content.kind);
}

/** Rows that take one line until the user expands them. */
export interface Fold {
  rows: Row[];
  /** The row that stands for the others. */
  lead: Row;
}

/**
 * Groups consecutive events of one day. An SLA alert leads its earlier warning and what rules did about it. Any other
 * run of events is led by its last one. A message or a prominent event is a group of its own.
 */
export function foldEvents(rows: Row[]): Fold[] {
  // A rule's changes have the time of the entry that records its run.
  const ruleTimes = new Set(
    rows.flatMap(({ entry: { content, at_ms } }) => (content.kind === "automation" && !content.is_macro ? at_ms : [])),
  );
  function belongsTo({ entry: lead }: Row, { entry: { content, at_ms } }: Row): boolean {
    if (lead.content.kind !== "sla") return content.kind !== "sla";
    if (content.kind === "sla") return lead.content.alert === "warning" && lead.content.metric === content.metric;
    return ruleTimes.has(at_ms) && at_ms - lead.at_ms <= EFFECT_MS;
  }
  const folds: Fold[] = [];
  for (const row of rows) {
    const fold = folds.at(-1);
    if (!fold || row.startsDay || !isFoldable(row) || !isFoldable(fold.lead) || !belongsTo(fold.lead, row)) {
      folds.push({ rows: [row], lead: row });
      continue;
    }
    fold.rows.push(row);
    const { content } = row.entry;
    const isEffect = fold.lead.entry.content.kind === "sla" || (content.kind === "left" && content.reason === "closed");
    if (content.kind === "sla" || !isEffect) fold.lead = row;
  }
  return folds;
}

/**
 * The progress of an outgoing message. `queued` means stored, but not yet accepted by the channel's provider. The last
 * five apply to a live chat whose customer has not read the message.
 */
export type Receipt =
  "queued" | "sent" | "delivered" | "read" | "pushed" | "emailed" | "waiting" | "unreached" | "unseen";

/** Returns how far a row's message has come, or `undefined` if it is not outgoing or has failed. */
export function receiptOf(row: Row, cursors: Schemas["ReadCursor"][], usesProvider: boolean): Receipt | undefined {
  // Cursors only move forward, so a later success would make a failed message look delivered.
  if (row.failures || isUnsent(row) || isEcho(row.entry) || toneOf(row.entry) !== "outgoing") return undefined;
  const reached = (role: string) => cursors.some(({ reader, seq }) => reader.role === role && seq >= row.entry.seq);
  if (reached("customer")) return "read";
  if (reached("device")) return "delivered";
  return reached("provider") || !usesProvider ? "sent" : "queued";
}

/** What is known about the customer of a live chat. */
interface ChatCustomer {
  cursors: Schemas["ReadCursor"][];
  isPresent: boolean;
  /** The receipt of a reply that has not reached them in any way. */
  otherwise: "waiting" | "unreached" | "unseen";
  isBot(agent: string): boolean;
}

/**
 * Returns how each message of a live chat has reached the customer. An email belongs to the latest reply that it
 * carries, and also has the replies by people since the previous email and the customer's last message.
 */
export function chatReceipts(rows: Row[], { cursors, isPresent, otherwise, isBot }: ChatCustomer) {
  const cursor = (role: string) => cursors.find(({ reader }) => reader.role === role)?.seq ?? 0;
  const answered = rows.findLast(({ entry }) => authorOf(entry)?.role === "customer")?.entry.seq ?? 0;
  const emails = rows.filter(({ email }) => email && email.side == null);
  return rows.map((row): Receipt | undefined => {
    const { seq } = row.entry;
    const author = authorOf(row.entry);
    const receipt = receiptOf(row, cursors, false);
    if (!receipt || !author || receipt === "read") return receipt;
    const isAutomatic = author.role === "system" || (author.role === "agent" && isBot(author.agent));
    const email = isAutomatic ? undefined : emails.find(({ entry }) => entry.seq >= seq);
    if (email && toneOf(email.entry) === "outgoing" && (seq > answered || email.entry.seq < answered)) {
      if (cursor("provider") >= email.entry.seq) return email.failures && !isPresent ? "unreached" : "emailed";
      if (!email.failures) return "queued";
    }
    if (isPresent || seq < answered) return "delivered";
    if (isAutomatic) return "unseen";
    if (email) return "unreached";
    return cursor("provider") >= seq ? "pushed" : otherwise;
  });
}
