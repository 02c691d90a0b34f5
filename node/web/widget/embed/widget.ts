import { Emitter, NodePool, readStored, writeStored } from "@kaiwa/sdk";
import type { Chat } from "../chat/chat";
import { subjectOf } from "../chat/token";
import type { Attributes, Settings } from "../context";
import { memo } from "../dom";
import { errorText, restoreChoice, setLanguage } from "../i18n";
import { Messenger } from "../messenger";
import { parts, report } from "../parts";
import { launcherView } from "../views/launcher";
import { isTokenRefusal, panelView } from "../views/panel";
import { actAsDialog, attachToPage } from "./host";
import { Identity } from "./identity";
import { Invitations } from "./invitations";
import { trackPages } from "./pages";
import { VisitorStore } from "./store";
import { isTargeted } from "./targeting";

const SETTINGS_REFRESH_MS = 60_000;
/** How long after the handshake the server has sent the open conversations. No frame marks their end. */
const SYNC_MS = 2000;

/** Selects the site's explicit choice, or else the language of the page, the widget's default or the browser's. */
export const followLanguage = (chosen: string | undefined, settings: Settings | undefined) =>
  setLanguage([chosen, document.documentElement.lang, settings?.widget.default_language, ...navigator.languages]);

/** The messenger on a third-party page. It decides when to show the launcher and when to connect, and as whom. */
export class Widget {
  readonly id: string;
  readonly messenger: Messenger;
  readonly store: VisitorStore;
  readonly identity: Identity;
  readonly invitations: Invitations;
  readonly events = new Emitter<[name: string, detail?: unknown]>();
  /** The site's attributes for the next conversation. */
  attributes: Attributes = {};
  readonly #key: string;
  readonly #launcher;
  #language: string | undefined;
  #pageDirection = "ltr";
  #isHidden = false;
  /** The page's element that had the focus when the panel opened. */
  #opener: Element | null = null;
  /** The conversation that a notification links to, until there is a connection. */
  #linked: string | undefined;
  /** The stored `signedOutMs` at the last `identify`. A change revokes the site's token in this page. */
  #signedOutMs: number | undefined;

  constructor(origin: string, id: string, settings: Settings, language?: string) {
    const nodes = new NodePool(origin);
    this.id = id;
    this.#key = `kaiwa:${id}`;
    this.#language = language;
    this.store = new VisitorStore(this.#key);
    this.identity = new Identity(nodes, id, this.store);
    const messenger = new Messenger(
      {
        nodes,
        storageKey: this.#key,
        widget: id,
        attributes: () => this.#allAttributes(),
        ensureConnected: () => this.#connect(),
        isVisitor: () => !this.identity.signed,
        forgetVisitor: () => this.#forgetCustomer(),
        open: () => this.setOpen(true),
        close: () => this.setOpen(false),
        resize: () => {
          this.store.update({ isExpanded: !this.store.read().isExpanded });
          this.messenger.update();
        },
      },
      panelView,
    );
    this.messenger = messenger;
    this.#launcher = launcherView(messenger, () => this.setOpen(!messenger.isOpen));
    this.invitations = new Invitations(this);
    messenger.isOpen = readStored(`${this.#key}:open`) ?? false;
    messenger.configure(settings);
    messenger.connected.subscribe((chat) => this.#observe(chat));
    messenger.unreadChanged.subscribe((count) => this.events.emit("unread", count));
    messenger.rendered.subscribe(() => this.#render());
    messenger.every(SETTINGS_REFRESH_MS, () =>
      this.identity.anonymous
        .json<Settings>("GET", `/v1/widgets/${id}`)
        .then((fresh) => messenger.configure(fresh), report),
    );
    actAsDialog(messenger);
    trackPages(messenger);
    attachToPage(messenger, () => this.setLanguage(this.#language));
    const { signal } = messenger;
    addEventListener("hashchange", () => this.#followLink(), { signal });
    addEventListener("click", (event) => this.#interceptLink(event), { capture: true, signal });
    const onStorage = ({ key }: StorageEvent) => {
      if (key === this.#key) this.#followOtherTabs();
      if (key !== `${this.#key}:language`) return;
      restoreChoice(this.#key, messenger.settings?.widget.languages);
      this.setLanguage(this.#language);
    };
    addEventListener("storage", onStorage, { signal });
    addEventListener("pageshow", ({ persisted }) => persisted && this.#followOtherTabs(), { signal });
  }

  /** Continues where the tab's previous page left off. */
  resume(): void {
    if (this.messenger.signal.aborted) return;
    this.#followLink();
    this.syncConnection();
    void this.invitations.personalize();
  }

  setOpen(isOpen: boolean): void {
    const { messenger } = this;
    if (isOpen === messenger.isOpen) return;
    messenger.isOpen = isOpen;
    writeStored(`${this.#key}:open`, isOpen);
    messenger.update();
    if (isOpen) {
      this.#opener = document.activeElement;
      messenger.host.classList.add("animated");
      messenger.focus();
      // An `identify` that is queued behind `open` makes a visitor unnecessary.
      queueMicrotask(() => this.#connect());
    } else {
      const opener = this.#opener?.matches("body *") ? (this.#opener as HTMLElement) : this.#launcher.element;
      if (messenger.root.activeElement) queueMicrotask(() => opener.focus());
      this.syncConnection();
    }
    this.events.emit(isOpen ? "open" : "close");
  }

  setHidden(isHidden: boolean): void {
    this.#isHidden = isHidden;
    if (isHidden) this.setOpen(false);
    this.syncConnection();
  }

  /** Overrides the page's language, or follows it again without `tag`. */
  setLanguage(tag: string | undefined): void {
    this.#language = tag;
    this.#pageDirection = getComputedStyle(document.body ?? document.documentElement).direction;
    void followLanguage(tag, this.messenger.settings);
    this.messenger.update();
  }

  identify(token: string, renew?: () => Promise<string>): void {
    const { identity, messenger } = this;
    const subject = subjectOf(token);
    const previous = identity.signed ? subjectOf(identity.signed.token) : readStored(`${this.#key}:customer`);
    if (identity.signed && previous !== subject) this.attributes = {};
    if (previous && previous !== subject) this.#forgetCustomer();
    writeStored(`${this.#key}:customer`, subject);
    this.#signedOutMs = this.store.read().signedOutMs;
    if (identity.signed && !messenger.chat?.refusal) {
      // Sites identify the customer on each navigation, which must not interrupt the chat.
      identity.signed.token = token;
      return;
    }
    messenger.disconnect("close");
    messenger.draft.signIn();
    messenger.draft.recover(`${this.#key}:${subjectOf(this.store.read().token)}:outbox`);
    identity.identify(token, renew);
    this.syncConnection();
    void this.invitations.personalize();
  }

  signOut(): void {
    this.attributes = {};
    this.#forgetCustomer();
    this.store.update({ signedOutMs: Date.now() });
  }

  #forgetCustomer(): void {
    if (this.messenger.settings?.notifications) {
      Promise.all([parts.push(), this.identity.client()])
        .then(([{ endPush }, http]) => endPush(this.#key, http))
        .catch(report);
    }
    writeStored(`${this.#key}:customer`, null);
    this.#linked = undefined;
    this.identity.signOut();
    this.#reset();
  }

  #reset(): void {
    this.messenger.signOut();
    this.setOpen(false);
    this.invitations.dismiss();
    void this.invitations.personalize();
  }

  #allAttributes(): Attributes {
    const { cart, original } = this.invitations;
    return {
      page: location.href.slice(0, 1000),
      ...(cart ? { cart_total: cart } : {}),
      ...(original ? { invitation: original } : {}),
      ...this.attributes,
    };
  }

  get #needsConnection(): boolean {
    const { isOpen, signal } = this.messenger;
    return !signal.aborted && (isOpen || (!this.#isHidden && Boolean(this.store.read().isActive)));
  }

  /** A customer who cannot see the widget must not count as present. Creates no visitor, as `identify` may follow. */
  syncConnection(): void {
    const { messenger } = this;
    if (this.#isHidden && !messenger.isOpen) messenger.disconnect("detach");
    else if (!messenger.chat && this.identity.existing) void this.#connect();
    messenger.update();
  }

  async #connect(): Promise<void> {
    const { messenger, identity } = this;
    const isMissing = () => this.#needsConnection && (!messenger.chat || messenger.chat.refusal);
    try {
      if (!isMissing()) return;
      await identity.ensure();
      const tokens = identity.existing;
      if (tokens && isMissing()) messenger.connect(tokens);
    } catch (error) {
      report(error);
      messenger.notify(errorText(error));
    }
  }

  #observe(chat: Chat): void {
    const { connection, history, signal } = chat;
    const setActive = memo((isActive: boolean) => this.store.update({ isActive }));
    let isSynced = false;
    const track = () => {
      const isActive = chat.isStarting || chat.hasOpenConversation || this.messenger.unread > 0;
      if (!chat.refusal && (isActive || isSynced)) setActive(isActive);
    };
    signal.addEventListener("abort", this.messenger.rendered.subscribe(track));
    const finishSync = async () => {
      if (connection.status !== "connected") return;
      // An agent may have answered and closed the conversation while the customer was away.
      if (!chat.conversations.size && !this.messenger.isOpen) await history.load();
      isSynced = !history.error;
      this.messenger.update();
    };

    connection.frames.subscribe((frame) => {
      if (frame.type === "welcome" && !isSynced) setTimeout(finishSync, SYNC_MS);
      if (frame.type !== "entry") return;
      // Each page loads the transcript again, but the site hears of an entry once.
      const key = `${this.#key}:reported:${frame.conversation}`;
      if (frame.seq <= (readStored<number>(key) ?? 0)) return;
      writeStored(key, frame.seq);
      this.events.emit("entry", frame);
    });
    connection.statusChanged.subscribe((_status, error) => {
      if (!error) return;
      report(error);
      // Replace an invalid token, but never to evade a block or a limit.
      if (isTokenRefusal(error) && !this.identity.signed) this.identity.signOut();
    });
    if (this.#linked) chat.select(this.#linked);
    if (this.identity.signed) this.#linked = undefined;
    import("../alerts").then(({ mountAlerts }) => mountAlerts(this.messenger, chat), report);
    if (chat.settings?.notifications)
      parts
        .push()
        .then(({ mountPush }) => signal.aborted || mountPush(chat))
        .catch(report);
  }

  /** Routers such as Turbo follow a link to `#kaiwa` with `pushState`, which fires no `hashchange`. */
  #interceptLink(event: Event): void {
    const link = event.composedPath().find((target) => target instanceof HTMLAnchorElement);
    if (link?.href !== `${location.href.split("#")[0]}#kaiwa`) return;
    event.preventDefault();
    this.setOpen(true);
  }

  /** Opens the panel if the URL ends in `#kaiwa` or `#kaiwa=CONVERSATION`, as that of a notification does. */
  #followLink(): void {
    const match = /^#kaiwa(?:=([\w-]+))?$/.exec(location.hash);
    if (!match) return;
    history.replaceState(history.state, "", location.pathname + location.search);
    if (this.messenger.chat) this.messenger.chat.open(match[1]);
    else this.#linked = match[1];
    this.setOpen(true);
  }

  /** All tabs are one visitor, so signing in or out in one of them ends the visitor's chat in the others. */
  #followOtherTabs(): void {
    if (this.identity.signed && this.#signedOutMs !== this.store.read().signedOutMs) {
      this.identity.signed = undefined;
      this.attributes = {};
      this.#reset();
    }
    const { chat } = this.messenger;
    if (chat && !chat.refusal && chat.subject !== subjectOf(this.identity.existing?.token)) this.#reset();
    else this.syncConnection();
  }

  #render(): void {
    const { host, settings, isOpen } = this.messenger;
    const visibility = settings?.widget.visibility ?? "always";
    const isOnDuty = visibility === "always" || settings?.availability[visibility];
    // The test page is none of the site's pages.
    const isMeant =
      (this.invitations.isInAudience && isTargeted(settings?.widget ?? {})) ||
      location.href.startsWith(this.messenger.url("/try#"));
    const isOffered = (isOnDuty && isMeant) || this.store.read().isActive;
    host.hidden = !isOpen && (this.#isHidden || !isOffered);
    host.classList.toggle("expanded", Boolean(this.store.read().isExpanded));
    this.#launcher.update(this.#pageDirection);
  }
}
