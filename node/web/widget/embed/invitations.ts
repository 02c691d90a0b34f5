import type { Emitter, Schemas } from "@kaiwa/sdk";
import { X } from "lucide";
import { h, iconButton, memo, setChildren } from "../dom";
import { language, localized, t } from "../i18n";
import type { Messenger } from "../messenger";
import { report } from "../parts";
import { authorView } from "../views/avatar";
import type { Identity } from "./identity";
import type { VisitorStore } from "./store";

type Rule = Schemas["ProactiveMessage"];

/** What invitations use of the `Widget` that shows them. */
interface Owner {
  readonly id: string;
  readonly messenger: Messenger;
  readonly store: VisitorStore;
  readonly identity: Identity;
  readonly events: Emitter<[name: string, detail?: unknown]>;
  setOpen(isOpen: boolean): void;
}

/** A visit ends after this long without a page view. */
const VISIT_MS = 30 * 60_000;

/** Matches a URL path against a pattern in which `*` stands for any characters. */
function matchesPath(pattern: string, path: string): boolean {
  return new RegExp(`^${pattern.replace(/[\\^$.|?+()[\]{}]/g, "\\$&").replaceAll("*", ".*")}$`).test(path);
}

/** Counts visits, and shows at most one proactive message in each. */
export class Invitations {
  /** The cart value that the site has reported. */
  cart = 0;
  readonly #widget: Owner;
  readonly #element = h("div", { id: "invitation", role: "status" });
  /** The rules for the known customer, which include those of their segments. */
  #personal: Rule[] | undefined;
  #latestRequest = 0;
  #shown: Rule | undefined;
  #isAccepted = false;
  #page = { path: "", since: 0 };

  constructor(widget: Owner) {
    this.#widget = widget;
    const { messenger } = widget;
    const draw = memo((text: string | undefined, _language: string) => this.#draw(text));
    messenger.panel.after(this.#element);
    messenger.every(1000, () => this.#check());
    messenger.rendered.subscribe(() => {
      if (this.#shown && messenger.isOpen) this.#isAccepted = true;
      draw(this.#isAccepted ? undefined : this.text, language);
    });
    this.#countPageView();
  }

  /** The message that the visitor has seen and not dismissed. */
  get text(): string | undefined {
    return localized(this.#shown?.text, this.#widget.messenger.settings?.widget.default_language);
  }

  /** Loads the current customer's rules. No visitor is created for this. */
  async personalize(): Promise<void> {
    const { messenger, identity, id } = this.#widget;
    const request = ++this.#latestRequest;
    // A general message must not use up the visit while the customer's own are loading.
    this.#personal = messenger.settings?.has_segments && identity.existing ? [] : undefined;
    const http = this.#personal && (await identity.client());
    if (request !== this.#latestRequest) return;
    const path = `/v1/me/widgets/${id.split("/")[1]}/proactive-messages`;
    const result = await http?.json<{ proactive_messages: Rule[] }>("GET", path).catch(report);
    if (request === this.#latestRequest) this.#personal = result?.proactive_messages;
  }

  dismiss(): void {
    this.#shown = undefined;
    this.#widget.messenger.update();
  }

  #countPageView(): void {
    const { store } = this.#widget;
    const { visits = 0, lastMs = 0 } = store.read();
    this.#page = { path: location.pathname, since: performance.now() };
    store.update({
      lastMs: Date.now(),
      ...(Date.now() - lastMs > VISIT_MS && { visits: visits + 1, wasInvited: false }),
    });
  }

  #check(): void {
    // A single-page application changes its URL without an event.
    if (this.#page.path !== location.pathname) this.#countPageView();
    const { messenger, store, events } = this.#widget;
    const { settings, isOpen, host } = messenger;
    const rules = this.#personal ?? settings?.widget.proactive_messages;
    if (!rules?.length) return;
    const visitor = store.read();
    if (isOpen || host.hidden || visitor.wasInvited || visitor.isActive || !settings?.availability.staffed) return;
    const seconds = (performance.now() - this.#page.since) / 1000;
    const rule = rules.find(
      ({ page, after_s = 0, visits = 0, cart = 0 }) =>
        matchesPath(page || "*", this.#page.path) &&
        seconds >= after_s &&
        (visitor.visits ?? 0) >= visits &&
        this.cart >= cart,
    );
    if (!rule) return;
    [this.#shown, this.#isAccepted] = [rule, false];
    store.update({ wasInvited: true });
    messenger.update();
    events.emit("invitation", this.text);
  }

  #draw(text: string | undefined): void {
    setChildren(this.#element);
    if (!text) return;
    const { messenger } = this.#widget;
    const { avatar, byline, show } = authorView(messenger);
    show({ name: messenger.title, kind: "brand" });
    const onclick = () => {
      messenger.isWriting = true;
      this.#widget.setOpen(true);
    };
    const open = h("button", { className: "text summary", onclick }, avatar, byline, h("bdi", {}, text));
    this.#element.append(h("div", {}, open, iconButton(X, t("common.dismiss"), { onclick: () => this.dismiss() })));
  }
}
