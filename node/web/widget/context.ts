import type { Ack, Connection, Emitter, FrameOf, NodePool, RestClient, Schemas } from "@kaiwa/sdk";

/** A widget's public settings. */
export type Settings = Schemas["WidgetResponse"];
export type Theme = "auto" | "light" | "dark";

export type Attributes = Record<string, string | number | boolean>;

/** A page of the site that the visitor has viewed in this tab. They are stored under `STORAGE_KEY:pages`, oldest first. */
export interface PageView {
  /** The address without its query. */
  url: string;
  title: string;
  /** When the visitor came to the page, in Unix milliseconds. */
  at: number;
}

/** How a page configures its `Messenger`. */
export interface MessengerOptions {
  nodes: NodePool;
  storageKey: string;
  /** The widget's ID, `TENANT/NAME`. */
  widget?: string;
  /** Returns the attributes of a new conversation, apart from the pre-chat answers. */
  attributes?(): Attributes;
  /** Obtains a token and calls `connect`, unless there is a usable connection. Shows any failure itself. */
  ensureConnected?(): Promise<void>;
  /** Whether the customer is an anonymous visitor, whom only this browser's storage identifies. */
  isVisitor?(): boolean;
  /** Removes the visitor and their chats from this browser. */
  forgetVisitor?(): void;
  open?(): void;
  /** Handles the close button. Without it, the header has none. */
  close?(): void;
  /** Switches between the normal and the expanded window. Without it, the window has one size. */
  resize?(): void;
  /** Whether replies count as read. The default is whether the page has the focus, which a WebView often lacks. */
  isViewed?: boolean;
  /** Replaces the download of a transcript. */
  saveTranscript?(text: string): void;
}

/** What the lazily loaded parts may use. One context lives as long as one customer's connection. */
export interface ChatContext {
  readonly connection: Connection;
  readonly http: RestClient;
  readonly nodes: NodePool;
  /** The full-page chat has no settings unless its URL names a widget. */
  readonly settings: Settings | undefined;
  /** The prefix of storage keys. It is the same for every customer. */
  readonly storageKey: string;
  /** The root for `addStyles`, and for floating elements that stay visible while the panel is closed. */
  readonly root: ShadowRoot;
  /** Containers that keep their content when the screen or the language changes. */
  readonly slots: {
    /** Below the header of every screen. */
    top: HTMLElement;
    aboveComposer: HTMLElement;
  };
  /** Aborted when the customer signs out or is identified, or the widget is destroyed. */
  readonly signal: AbortSignal;
  /** The ID of the selected conversation. */
  readonly current: string | undefined;
  /** The latest state of each followed conversation. */
  readonly conversations: ReadonlyMap<string, FrameOf<"conversation">>;
  /** Emits after any change to the selection, a conversation, a transcript or the outbox. */
  readonly changed: Emitter;
  /** Returns an agent's public name. It is a placeholder until the profile has loaded and `changed` emits. */
  agentName(agent: string | null | undefined): string;
  /** Sends a message to the selected conversation. If it is refused, shows why and resolves to `undefined`. */
  send(body: Schemas["Text"]): Promise<Ack | undefined>;
  /** Shows a notice below the header, or removes it. */
  notify(text?: string): void;
  /** Opens the panel, and selects `conversation` if it is given. */
  open(conversation?: string): void;
}

/** The composer, for the parts that add tools to it. */
export interface ComposerContext {
  readonly form: HTMLFormElement;
  /** Dispatch an `input` event after changing its value. */
  readonly input: HTMLTextAreaElement;
  /** The row of icon buttons. */
  readonly tools: HTMLElement;
  /** Aborted when the composer leaves the screen: the panel closes, or the conversation or language changes. */
  readonly signal: AbortSignal;
  /** Uploads a file now, showing its progress and any failure. */
  sendFile(file: File): void;
}

/** The full-page chat, as a native application controls it. */
export interface PageControls {
  readonly context: ChatContext | undefined;
  /** Emits each new context. */
  readonly connected: Emitter<[ChatContext]>;
  readonly unread: Emitter<[count: number]>;
  identify(token: string, renew?: () => Promise<string>): void;
  signOut(): void;
  setLanguage(tag: string): void;
  setTheme(theme: Theme): void;
  setAttributes(attributes: Attributes): void;
  setOptions(options: Pick<MessengerOptions, "close" | "ensureConnected" | "isViewed" | "saveTranscript">): void;
}
