import { Emitter } from "./emitter";
import { ApiError } from "./errors";
import type { Schemas, ServerFrame, TranscriptEntry, TransientFrame } from "./types";

/** How many transcripts are cached in addition to those that are in use or assigned to the user. */
const IDLE_MAX = 20;

/** An immutable snapshot of a conversation's entries. */
export interface Transcript {
  entries: TranscriptEntry[];
  /** Whether the server has sent the first page of entries. */
  isLoaded: boolean;
  /** Whether the server has accepted a `follow` frame on the current link, and still sends updates. */
  isFollowed: boolean;
  /** Why no more updates arrive. */
  error?: ApiError;
}

interface Subscription {
  transcript: Transcript;
  users: number;
  isRequesting: boolean;
}

const EMPTY: Transcript = { entries: [], isLoaded: false, isFollowed: false };
const cursorOf = ({ entries }: Transcript) => entries.at(-1)?.seq ?? 0;

/** Removes what a person wrote from an action. A redaction does not say which parts of it remain. */
function withoutContent(action: Schemas["ChatAction"]): Schemas["ChatAction"] {
  if ("message" in action) return { ...action, message: {} };
  if (action.type === "referral") return { ...action, referral: {} };
  if (action.type === "reaction") return { ...action, emoji: undefined };
  return action.type === "notice" ? { ...action, detail: undefined } : action;
}

/** Appends an entry. A redaction also replaces the entry that it refers to, or empties it if it is a channel event. */
function append(entries: TranscriptEntry[], entry: TranscriptEntry): TranscriptEntry[] {
  if (entry.content.kind !== "redacted") return [...entries, entry];
  const { of, replacement: body } = entry.content;
  const redact = (old: TranscriptEntry): TranscriptEntry => {
    const { content } = old;
    // The replacement of an earlier redaction may contain the text that is removed now.
    if (content.kind === "redacted" && content.of === of) return { ...old, content: entry.content };
    if (old.seq !== of) return old;
    if (content.kind === "email") return { ...old, content: { ...content, subject: body.text } };
    if (content.kind === "undelivered") return { ...old, content: { ...content, why: body.text } };
    if (content.kind === "external_participant") return { ...old, content: { ...content, name: body.text } };
    if (content.kind === "channel_event")
      return { ...old, content: { ...content, action: withoutContent(content.action), abridged: true } };
    if (content.kind !== "file") return "body" in content ? { ...old, content: { ...content, body } } : old;
    const { author } = content;
    const agent = "agent" in author ? author.agent : undefined;
    return { ...old, content: content.private ? { kind: "note", agent, body } : { kind: "message", author, body } };
  };
  return [...entries.map(redact), entry];
}

/** A bounded cache of followed conversations, whose entries are complete, ordered and free of duplicates. */
export class Transcripts {
  /** Emits the ID of a conversation whose transcript has changed or was evicted. */
  readonly changed = new Emitter<[conversation: string]>();
  readonly #request: (frame: TransientFrame) => Promise<unknown>;
  /** Least recently used first. */
  readonly #subscriptions = new Map<string, Subscription>();
  /** The conversations that the server follows on an agent's behalf. They must not be unfollowed. */
  #assigned = new Set<string>();

  constructor(request: (frame: TransientFrame) => Promise<unknown>) {
    this.#request = request;
  }

  get(conversation: string): Transcript {
    return this.#subscriptions.get(conversation)?.transcript ?? EMPTY;
  }

  /** Returns the last received sequence number of each conversation. */
  cursors(): Record<string, number> {
    return Object.fromEntries([...this.#subscriptions].map(([id, { transcript }]) => [id, cursorOf(transcript)]));
  }

  /** Discards all entries, so that they are received again. */
  rewind(): void {
    for (const conversation of [...this.#subscriptions.keys()]) this.#update(conversation, EMPTY);
  }

  /** Records that the link has ended, and all subscriptions with it. */
  interrupt(): void {
    for (const conversation of [...this.#subscriptions.keys()]) this.#update(conversation, { isFollowed: false });
  }

  /** Keeps a conversation up to date until the returned function is called. */
  follow(conversation: string): () => void {
    const subscription = this.#open(conversation);
    // Any other conversation is followed again, because the audit log records who opens it.
    const isCurrent = subscription.transcript.isFollowed && this.#assigned.has(conversation);
    if (subscription.users++ === 0 && !isCurrent) void this.resync(conversation);
    return () => {
      subscription.users--;
      this.#subscriptions.delete(conversation);
      this.#subscriptions.set(conversation, subscription);
      this.#evict();
    };
  }

  /** Subscribes to a cached conversation again, from its cursor. A failure becomes the transcript's `error`. */
  async resync(conversation: string): Promise<void> {
    const subscription = this.#subscriptions.get(conversation);
    if (!subscription || subscription.isRequesting) return;
    subscription.isRequesting = true;
    const frame = { type: "follow", conversation, cursor: cursorOf(subscription.transcript) } as const;
    const error = await this.#request(frame).then(
      () => undefined,
      (refusal: ApiError) => refusal,
    );
    subscription.isRequesting = false;
    if (error?.code === "cursor_ahead") {
      // The cluster was restored from a backup.
      this.#update(conversation, EMPTY);
      await this.resync(conversation);
    } else {
      this.#update(conversation, error ? { error, isFollowed: false } : { isFollowed: true });
    }
  }

  /** Applies a frame. Returns `false` for an entry that is a duplicate or follows a gap. */
  receive(frame: ServerFrame): boolean {
    switch (frame.type) {
      case "entry":
        return this.#add(frame);
      case "welcome":
        for (const [conversation, { users }] of this.#subscriptions) if (users) void this.resync(conversation);
        break;
      case "conversation": {
        const { transcript, users } = this.#open(frame.conversation);
        const { isLoaded, isFollowed, error } = transcript;
        if (!isLoaded || error) this.#update(frame.conversation, { isLoaded: true, error: undefined });
        // An assignment has restored access, but its subscription ends with it.
        if (error && users && !isFollowed) void this.resync(frame.conversation);
        break;
      }
      case "following_ended":
        this.#update(frame.conversation, { error: new ApiError({ code: "unknown_conversation" }), isFollowed: false });
        break;
      case "snapshot": {
        const held = frame.conversations.filter(({ phase }) => ["assigned", "paused", "wrap_up"].includes(phase));
        this.#assigned = new Set(held.map(({ conversation }) => conversation));
        break;
      }
      case "assigned":
      case "joined_as":
      case "wrap_up":
        this.#assigned.add(frame.conversation);
        break;
      case "unassigned":
      case "left_as":
      case "wrap_up_ended":
      case "invitation_ended": {
        if (frame.type === "left_as" && frame.reason === "became_assignee") break;
        if (frame.type === "invitation_ended" && frame.outcome === "accepted") break;
        this.#assigned.delete(frame.conversation);
        const isClosed = frame.type === "wrap_up_ended" || (frame.type === "unassigned" && frame.reason === "closed");
        if (isClosed && this.get(frame.conversation).isFollowed) break;
        // The server may have ended the subscription without a `following_ended` frame.
        this.#update(frame.conversation, { isFollowed: false });
        if (this.#subscriptions.get(frame.conversation)?.users) void this.resync(frame.conversation);
        break;
      }
    }
    return true;
  }

  #add(entry: TranscriptEntry): boolean {
    const { transcript } = this.#open(entry.conversation);
    if (entry.seq <= cursorOf(transcript)) return false;
    if (entry.prev > cursorOf(transcript)) {
      void this.resync(entry.conversation);
      return false;
    }
    this.#update(entry.conversation, { entries: append(transcript.entries, entry) });
    return true;
  }

  #open(conversation: string): Subscription {
    let subscription = this.#subscriptions.get(conversation);
    if (!subscription) {
      subscription = { transcript: EMPTY, users: 0, isRequesting: false };
      this.#subscriptions.set(conversation, subscription);
      this.#evict();
    }
    return subscription;
  }

  #update(conversation: string, change: Partial<Transcript>): void {
    const subscription = this.#subscriptions.get(conversation);
    if (!subscription) return;
    subscription.transcript = { ...subscription.transcript, ...change };
    this.changed.emit(conversation);
  }

  #evict(): void {
    const idle = [...this.#subscriptions].filter(([id, { users }]) => !users && !this.#assigned.has(id));
    for (const [conversation] of idle.slice(0, -IDLE_MAX)) {
      this.#subscriptions.delete(conversation);
      // This fails only when the connection is closed, which also ends the subscription.
      this.#request({ type: "unfollow", conversation }).catch(() => {});
      this.changed.emit(conversation);
    }
  }
}
