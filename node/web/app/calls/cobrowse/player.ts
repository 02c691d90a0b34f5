import { Replayer } from "@rrweb/replay";
import { EventType, ReplayerEvents } from "@rrweb/types";
import { createStore } from "zustand";
import { asElement, boundsOf, descendants, frameDocument, parentOf, targetIn } from "../../../sdk/cobrowse/elements";
import type { PageState, Target } from "../../../sdk/cobrowse/protocol";
import { parseEvents } from "./events";

const CONTROLS = "a, button, input, select, textarea, summary, [role=button], [role=link], [role=tab]";
const VIEWPORT_MAX = 8192;

/** The customer's viewport in CSS pixels, and the state of their page. */
export type PlayerState = { width: number; height: number } & Partial<
  Pick<PageState, "address" | "isHidden" | "pointer">
>;

/** Rebuilds the customer's page in `/cobrowse-frame`. Coordinates are CSS pixels in the customer's viewport. */
export class Player {
  readonly store = createStore<PlayerState>(() => ({ width: 0, height: 0 }));
  #replayer: Replayer | undefined;
  #popovers: HTMLElement[] = [];

  /** Starts to use a frame that has loaded. Returns `false` if it holds another document, which lacks the policy. */
  attach({ contentDocument: frame }: HTMLIFrameElement): boolean {
    if (frame?.documentElement.id !== "cobrowse-frame") return false;
    frame.body.style.cssText = "margin: 0; overflow: hidden";
    const replayer = new Replayer([], {
      root: frame.body,
      liveMode: true,
      useVirtualDom: false,
      mouseTail: false,
      pauseAnimation: false,
      showWarning: false,
      triggerFocus: false,
    });
    Object.assign(replayer.iframe.style, {
      border: "0",
      background: "Canvas",
      maxWidth: `${VIEWPORT_MAX}px`,
      maxHeight: `${VIEWPORT_MAX}px`,
    });
    replayer.on(ReplayerEvents.Resize, () => {
      const { clientWidth: width, clientHeight: height } = replayer.iframe;
      this.store.setState({ width, height });
    });
    this.#replayer = replayer;
    return true;
  }

  /** Applies a batch of events. Throws if it is malformed. */
  apply(json: string): void {
    const focused = document.activeElement as HTMLElement | null;
    for (const event of parseEvents(json)) {
      if (event.type === EventType.Custom) this.#setState(event.data.payload as PageState);
      // biome-ignore lint/complexity/useLiteralKeys: the public `addEvent` keeps every event, and schedules it by the customer's clock.
      else this.#replayer?.["getCastFn"](event, true)();
    }
    // A dialog on the customer's page takes the focus when it opens.
    if (document.activeElement !== focused) focused?.focus({ preventScroll: true });
  }

  boundsOf(target: Target | undefined): DOMRect | undefined {
    return target && boundsOf(this.#element(target.id), this.#page);
  }

  /** Returns the place at a position. Within a link or a button, it refers to the whole control. */
  targetAt(x: number, y: number): Target | undefined {
    const innermost = this.#elementAt(x, y);
    const element = innermost?.closest(CONTROLS) ?? innermost?.closest("svg") ?? innermost;
    const bounds = boundsOf(element, this.#page);
    return element && bounds && targetIn(this.#idOf(element), bounds, x, y);
  }

  /** Scrolls to the control after or before `current`, and returns its center. */
  step(current: Target | undefined, direction: 1 | -1): Target | undefined {
    const controls = [...(this.#page ? descendants(this.#page) : [])].filter(
      (element) => element.matches(CONTROLS) && element.getClientRects().length,
    );
    const index = controls.findIndex((element) => this.#idOf(element) === current?.id);
    const next = controls.at(index < 0 ? 0 : (index + direction) % controls.length);
    next?.scrollIntoView({ block: "nearest", behavior: "instant" });
    return next && { id: this.#idOf(next), x: 0.5, y: 0.5 };
  }

  /** Scrolls the agent's copy at a position. The customer's page does not move. */
  scrollAt(x: number, y: number, left: number, top: number): void {
    for (let node: Node | null | undefined = this.#elementAt(x, y); node; node = parentOf(node, this.#page)) {
      const element = asElement(node);
      if (!element) continue;
      const isScrollable =
        element === element.ownerDocument.scrollingElement || /auto|scroll/.test(getComputedStyle(element).overflow);
      const { scrollLeft, scrollTop } = element;
      if (isScrollable) element.scrollBy({ left, top, behavior: "instant" });
      if (element.scrollLeft !== scrollLeft || element.scrollTop !== scrollTop) return;
    }
  }

  get #page(): Document | undefined {
    return this.#replayer?.iframe.contentDocument ?? undefined;
  }

  #element(id: number): HTMLElement | undefined {
    return asElement(this.#replayer?.getMirror().getNode(id));
  }

  #idOf(element: Element): number {
    return this.#replayer?.getMirror().getId(element) ?? -1;
  }

  #elementAt(x: number, y: number, root: Document | ShadowRoot | undefined = this.#page): Element | undefined {
    const element = root?.elementFromPoint(x, y) ?? undefined;
    if (!element || element === (root as ShadowRoot).host) return element;
    const frame = frameDocument(element);
    const { left, top } = element.getBoundingClientRect();
    const inner = frame
      ? this.#elementAt(x - left - element.clientLeft, y - top - element.clientTop, frame)
      : element.shadowRoot && this.#elementAt(x, y, element.shadowRoot);
    // The content of a frame from another site is not shared, so it has no IDs.
    return inner && this.#idOf(inner) > 0 ? inner : element;
  }

  #setState({ address, isDark, isHidden, popovers, pointer }: PageState): void {
    const open = popovers.flatMap((id) => this.#element(id) ?? []);
    for (const element of [...this.#popovers, ...open]) {
      if (!element.isConnected) continue;
      // Automatic popovers would close each other.
      element.popover = "manual";
      element.togglePopover(open.includes(element));
    }
    this.#popovers = open;
    // A frame's color scheme decides `prefers-color-scheme` inside it.
    if (this.#replayer) this.#replayer.iframe.style.colorScheme = isDark ? "dark" : "light";
    this.store.setState({
      address: String(address).slice(0, 200),
      isHidden: isHidden === true,
      pointer: pointer ? { id: Number(pointer.id), x: Number(pointer.x), y: Number(pointer.y) } : undefined,
    });
  }
}
