import { type RefObject, useEffect } from "react";

const MARGIN_PX = 8;
/** How much of an email stays in view when it shrinks. */
const VISIBLE_PX = 40;

/**
 * Keeps the top of an email in place while its height changes, until the user scrolls.
 *
 * A transcript is anchored at its end. Without this, a long email would open at its signature, and expanding a part of
 * it would move that part away. `latest` is the sequence number of the last message.
 */
export function useEmailAnchor(log: RefObject<HTMLElement | null>, latest: number | undefined): void {
  useEffect(() => {
    const scroller = log.current;
    if (!scroller?.firstElementChild || latest === undefined) return;
    const topOf = (card: Element) => card.getBoundingClientRect().top - scroller.getBoundingClientRect().top;
    const size = () => `${scroller.scrollHeight} ${scroller.clientHeight}`;
    let anchor: { card: Element; top: number } | "latest" | undefined;
    let known: { size: string; scrollTop: number } | undefined;

    const observer = new ResizeObserver(() => {
      if (!known && scroller.scrollTop > -1) anchor = "latest";
      if (anchor === "latest") {
        const card = scroller.querySelector(
          `:scope > div > [data-email="${latest}"]:is([data-kind=incoming], [data-kind=thirdParty])`,
        );
        if (card) scroller.scrollTop += topOf(card) - MARGIN_PX;
      } else if (anchor?.card.isConnected) {
        scroller.scrollTop += topOf(anchor.card) - Math.max(anchor.top, VISIBLE_PX - anchor.card.clientHeight);
      }
      known = { size: size(), scrollTop: scroller.scrollTop };
    });
    const onScroll = () => {
      // The browser also scrolls when the size changes.
      if (anchor && known?.size === size() && known.scrollTop !== scroller.scrollTop) anchor = undefined;
    };
    const onPress = ({ target }: Event) => {
      const card = (target as Element).closest("[data-email]");
      if (!card) return;
      anchor = { card, top: topOf(card) };
      known = { size: size(), scrollTop: scroller.scrollTop };
    };
    const listeners = new AbortController();
    const options = { signal: listeners.signal, capture: true };
    scroller.addEventListener("scroll", onScroll, options);
    scroller.addEventListener("pointerdown", onPress, options);
    scroller.addEventListener("keydown", onPress, options);
    observer.observe(scroller);
    observer.observe(scroller.firstElementChild);
    return () => {
      observer.disconnect();
      listeners.abort();
    };
  }, [log, latest]);
}
