import {
  type Ack,
  ApiError,
  Connection,
  type Conversation,
  Emitter,
  type FrameOf,
  type Party,
  type PendingCommand,
  RestClient,
  randomId,
  readStored,
  type Schemas,
  type ServerFrame,
  type TokenSource,
  type TranscriptEntry,
  writeStored,
} from "@kaiwa/sdk";
import type { Attributes, ChatContext, MessengerOptions, Settings } from "../context";
import { h } from "../dom";
import { errorText, t } from "../i18n";
import { parts, report } from "../parts";
import { Authors } from "./authors";
import { isDeleted } from "./deleted";
import type { Draft } from "./draft";
import { History } from "./history";
import { claimsOf, subjectOf } from "./token";

/** How long a typing indicator lasts unless it is repeated. */
const TYPING_MS = 6000;

const roleOf = ({ content }: TranscriptEntry) => ("author" in content ? content.author.role : undefined);
const isReply = (entry: TranscriptEntry) =>
  ["agent", "supervisor", "external"].includes(roleOf(entry) ?? "") && !isDeleted(entry.content);

/** What a chat uses of the `Messenger` that shows it. */
interface ChatOwner {
  readonly options: MessengerOptions;
  readonly root: ShadowRoot;
  readonly settings: Settings | undefined;
  readonly draft: Draft;
  connect(tokens: TokenSource): void;
  notify(text?: string): void;
}

/** One customer's connection and the state of their conversations. */
export class Chat implements ChatContext {
  readonly connection;
  readonly http;
  readonly nodes;
  readonly root;
  readonly storageKey;
  readonly authors;
  readonly history;
  readonly #lifetime = new AbortController();
  readonly signal = this.#lifetime.signal;
  readonly changed = new Emitter();
  readonly slots = { top: h("div", { className: "slot" }), aboveComposer: h("div", { className: "slot" }) };
  readonly conversations = new Map<string, FrameOf<"conversation">>();
  readonly positions = new Map<string, FrameOf<"waiting">>();
  current: string | undefined;
  /** The party who is typing in the selected conversation. */
  typing: Party | undefined;
  /** The messages to the selected conversation that the server has refused. */
  failed: { id: string; body: Schemas["Text"]; error: ApiError }[] = [];
  isThrottled = false;
  /** Why the server has refused the connection. */
  refusal: ApiError | undefined;
  readonly #messenger;
  readonly #tokens;
  readonly #key;
  /** The highest read receipt, by conversation and the reader's role. */
  readonly #receipts = new Map<string, number>();
  readonly #restoring = new Set<string>();
  #unfollow: (() => void) | undefined;
  #typingTimer: number | undefined;

  constructor(messenger: ChatOwner, tokens: TokenSource) {
    const { nodes, storageKey } = messenger.options;
    const emit = () => this.changed.emit();
    this.#messenger = messenger;
    this.#tokens = tokens;
    this.#key = `${storageKey}:${this.subject}`;
    this.nodes = nodes;
    this.root = messenger.root;
    this.storageKey = storageKey;
    this.http = new RestClient(nodes, tokens);
    this.authors = new Authors(this.http, this.signal, emit);
    this.history = new History(this.http, emit);
    this.connection = new Connection({
      nodes,
      tokens,
      storageKey: this.#key,
      onOutdated: () => messenger.connect(tokens),
    });
    const { frames, transcripts, outbox, statusChanged, throttled } = this.connection;
    frames.subscribe((frame) => this.#receive(frame));
    transcripts.changed.subscribe((id) => transcripts.get(id).error && this.#restore(id));
    outbox.settled.subscribe((pending, result) => this.#settled(pending, result));
    throttled.subscribe(() => {
      this.isThrottled = true;
      emit();
    });
    statusChanged.subscribe((status, error) => {
      if (status === "connected") this.isThrottled = false;
      this.refusal = error;
      emit();
    });
    this.select(readStored(`${this.#key}:current`));
  }

  /** Identifies the customer. A visitor whose token was too old to renew gets a new one. */
  get subject(): string {
    return subjectOf(this.#tokens.token);
  }

  /** Whether the site has signed the customer's email address. */
  get hasSignedEmail(): boolean {
    return Boolean(claimsOf(this.#tokens.token)?.attributes?.email);
  }

  /** Names the widget to routing rules and file limits, unless a token that the site has signed does. */
  get widgetAttribute(): Attributes {
    const widget = this.#messenger.options.widget?.split("/")[1];
    const isSigned = claimsOf(this.#tokens.token)?.attributes?.chat_widget;
    return widget && !isSigned ? { chat_widget: decodeURIComponent(widget) } : {};
  }

  get settings() {
    return this.#messenger.settings;
  }

  get isStarting(): boolean {
    return this.connection.outbox.pending.some(({ command }) => command.type === "start");
  }

  get hasOpenConversation(): boolean {
    return [...this.conversations.values()].some((state) => this.#isOpenChat(state));
  }

  /** The number of unread replies. A conversation that is not followed counts as one. */
  get unread(): number {
    const past = this.history.items.filter(
      ({ conversation, unread }) => unread && !this.conversations.has(conversation),
    );
    const chats = [...this.conversations.values()].filter(
      ({ conversation, channel }) => channel === "web_chat" || conversation === this.current,
    );
    return past.length + chats.flatMap(({ conversation }) => this.unreadIn(conversation)).length;
  }

  /** The messages to the selected conversation that are not yet in its transcript. */
  get sending(): { id: string; body: Schemas["Text"] }[] {
    return this.connection.outbox.pending.flatMap(({ id, command, number }) => {
      if (command.type !== "message" || command.conversation !== this.current) return [];
      // An entry can arrive before its acknowledgment. The ID starts with the last sequence number before the message.
      const isEcho = ({ seq, content }: TranscriptEntry) =>
        seq > Number.parseInt(id, 10) && content.kind === "message" && content.body.text === command.body.text;
      return number && this.entries().some(isEcho) ? [] : { id, body: command.body };
    });
  }

  entries(conversation = this.current): TranscriptEntry[] {
    return this.connection.transcripts.get(conversation ?? "").entries;
  }

  /** Returns the sequence number up to which a party with `role` has read. */
  readBy(conversation: string, role: Party["role"]): number {
    return this.#receipts.get(conversation + role) ?? 0;
  }

  /** Returns how far the customer's entry `seq` has come. It is delivered once an agent has had the conversation. */
  progressOf(conversation: string, seq: number): "sent" | "delivered" | "read" {
    if (this.readBy(conversation, "agent") >= seq) return "read";
    const hadAgent = (entry: TranscriptEntry) =>
      entry.seq > seq && (isReply(entry) || ["joined", "left"].includes(entry.content.kind));
    return this.conversations.get(conversation)?.agent || this.entries(conversation).some(hadAgent)
      ? "delivered"
      : "sent";
  }

  unreadIn(conversation: string): TranscriptEntry[] {
    const read = this.readBy(conversation, "customer");
    return this.entries(conversation).filter((entry) => entry.seq > read && isReply(entry));
  }

  /** Sends a read receipt for the selected conversation, if it has unread replies. */
  markRead(): void {
    const conversation = this.current ?? "";
    const seq = this.conversations.has(conversation) && this.unreadIn(conversation).at(-1)?.seq;
    if (!seq) return;
    this.#noteReceipt(conversation, { reader: { role: "customer" }, seq });
    // An archived conversation takes no receipts.
    this.connection.request({ type: "read", conversation, seq }).catch(() => {});
  }

  agentName(agent: string | null | undefined): string {
    return this.authors.agent(agent).name;
  }

  notify(text?: string): void {
    if (!this.signal.aborted) this.#messenger.notify(text);
  }

  open(conversation?: string): void {
    if (conversation) this.select(conversation);
    this.#messenger.options.open?.();
  }

  /** Shows a conversation, or the home screen. */
  select(conversation?: string): void {
    if (conversation === this.current) return;
    if (this.current) this.notify();
    this.#unfollow?.();
    this.#unfollow = conversation ? this.connection.transcripts.follow(conversation) : undefined;
    [this.current, this.typing, this.failed] = [conversation, undefined, []];
    writeStored(`${this.#key}:current`, conversation ?? null);
    this.changed.emit();
  }

  /** Starts a conversation with the draft, which is kept until the server has accepted it. */
  start(attributes: Schemas["ClientFrameStart"]["attributes"]): void {
    if (this.isStarting) return;
    const text = this.#messenger.draft.text.trim();
    attributes = { ...attributes, ...this.widgetAttribute };
    // `#settled` handles the result, because it may arrive after a reload.
    this.connection.command({ type: "start", attributes, message: text ? { text } : undefined }).catch(() => {});
    this.changed.emit();
  }

  async send(body: Schemas["Text"]): Promise<Ack | undefined> {
    if (!this.current) return undefined;
    this.failed = this.failed.filter((failure) => !body.text.includes(failure.body.text));
    const id = `${this.entries().at(-1)?.seq ?? 0}:${randomId()}`;
    const result = this.connection.command({ type: "message", conversation: this.current, body }, id);
    this.changed.emit();
    return result.catch(() => undefined);
  }

  /** Runs a command on the selected conversation, and shows the reason if it is refused. */
  act(type: "close" | "reopen" | "request_human" | "unsnooze"): void {
    if (!this.current) return;
    this.connection.command({ type, conversation: this.current }).catch((error) => this.notify(errorText(error)));
  }

  /** Disconnects. `detach` leaves unsent messages to the next connection, and `close` returns them to the draft. */
  end(how: "detach" | "close"): void {
    this.#lifetime.abort();
    this.connection[how]();
  }

  /** A chat that continues by email still counts. A call, or an email that only the company wrote, does not. */
  #isOpenChat({ conversation, phase, channel }: Conversation): boolean {
    if (phase === "closed" || channel === "voice") return false;
    return channel === "web_chat" || this.entries(conversation).some((entry) => roleOf(entry) === "customer");
  }

  #noteReceipt(conversation: string, { reader, seq }: Schemas["ReadCursor"]): void {
    this.#receipts.set(conversation + reader.role, Math.max(seq, this.readBy(conversation, reader.role)));
  }

  #receive(frame: ServerFrame): void {
    switch (frame.type) {
      case "conversation": {
        const id = frame.conversation;
        const isNew = !this.conversations.has(id);
        this.conversations.set(id, frame);
        for (const receipt of frame.read) this.#noteReceipt(id, receipt);
        if (frame.phase !== "waiting") this.positions.delete(id);
        // The conversation was started in another tab or on an earlier visit.
        if (isNew && !this.current && !this.isStarting && this.#isOpenChat(frame)) this.select(id);
        break;
      }
      case "entry":
        if (frame.conversation === this.current && isReply(frame)) this.typing = undefined;
        if (frame.content.kind === "message" && frame.content.author.role === "agent")
          this.authors.refresh(frame.content.author.agent);
        break;
      case "waiting":
        this.positions.set(frame.conversation, frame);
        break;
      case "read":
        this.#noteReceipt(frame.conversation, frame);
        break;
      case "typing":
        if (frame.conversation !== this.current || frame.who.role === "customer") return;
        this.typing = frame.typing ? frame.who : undefined;
        clearTimeout(this.#typingTimer);
        if (frame.typing)
          this.#typingTimer = window.setTimeout(() => this.#receive({ ...frame, typing: false }), TYPING_MS);
        break;
      case "signal": {
        const part = frame.signal.startsWith('{"cobrowse"') ? parts.cobrowse() : parts.call();
        part.then(({ onSignal }) => this.signal.aborted || onSignal(this, frame)).catch(report);
        return;
      }
      default:
        return;
    }
    this.changed.emit();
  }

  #settled({ id, command }: PendingCommand, result: Ack | ApiError): void {
    const { draft } = this.#messenger;
    this.isThrottled = false;
    if (result instanceof ApiError) {
      if (command.type === "start") this.notify(t("start.failed", { reason: errorText(result) }));
      if (command.type === "message") this.#refused(id, command.conversation, command.body, result);
    } else if (command.type === "start") {
      const [typed, sent] = [draft.text.trim(), command.message?.text ?? ""];
      draft.update({ text: typed.startsWith(sent) ? typed.slice(sent.length).trim() : typed, answers: {} });
      this.notify();
      this.select(result.conversation ?? undefined);
      draft.sendFiles(this);
    }
    this.changed.emit();
  }

  /** Returns a refused message to the draft: after earlier refused ones, and before what was typed since. */
  #refused(id: string, conversation: string, body: Schemas["Text"], error: ApiError): void {
    const { draft } = this.#messenger;
    if (!body.media_type) {
      const earlier = this.failed.map((failure) => failure.body.text).join("\n");
      const at = draft.text.startsWith(earlier) ? earlier.length : 0;
      const pieces = [draft.text.slice(0, at), body.text, draft.text.slice(at).trimStart()];
      draft.update({ text: pieces.filter(Boolean).join("\n") });
    }
    if (["unknown_conversation", "too_late_to_reopen"].includes(error.code)) this.select();
    if (conversation === this.current) this.failed.push({ id, body, error });
    else this.notify(t("message.failed", { reason: errorText(error) }));
  }

  /** Loads a conversation that cannot be followed, such as an archived one, through the REST API. */
  async #restore(id: string): Promise<void> {
    if (id !== this.current || this.connection.status === "closed" || this.#restoring.has(id)) return;
    this.#restoring.add(id);
    const { transcripts } = this.connection;
    const path = `/v1/conversations/${id}`;
    try {
      const state = { ...(await this.http.json<Conversation>("GET", path)), type: "conversation", v: 1 } as const;
      for (let after: number | null | undefined = 0; after != null; ) {
        const page: Schemas["EntryPage"] = await this.http.json("GET", `${path}/entries?limit=500&after=${after}`);
        for (const entry of page.entries) transcripts.receive({ ...entry, type: "entry", v: 1 });
        after = page.next_after;
      }
      transcripts.receive(state);
      this.#receive(state);
    } catch (error) {
      this.conversations.delete(id);
      if (id === this.current) this.select();
      this.notify(errorText(error));
    }
    this.#restoring.delete(id);
  }
}
