import { MousePointer2 } from "lucide-react";
import { type CSSProperties, type KeyboardEvent, type MouseEvent, useEffect, useRef, useState } from "react";
import { useStore } from "zustand";
import { t } from "@/i18n";
import { placeMarker } from "../../../sdk/cobrowse/elements";
import type { Target } from "../../../sdk/cobrowse/protocol";
import styles from "./Cobrowse.module.css";
import type { Player } from "./player";
import type { CobrowseSession } from "./session";

const STEPS: Record<string, 1 | -1> = { ArrowDown: 1, ArrowRight: 1, ArrowUp: -1, ArrowLeft: -1 };

/** The customer's page, scaled to fit. A layer above it takes all input, so the agent cannot operate the page. */
export function Stage({ session, player }: { session: CobrowseSession; player: Player }) {
  const width = useStore(player.store, (state) => state.width);
  const height = useStore(player.store, (state) => state.height);
  const [room, setRoom] = useState({ width: 0, height: 0 });
  const scale = Math.min(1, room.width / width, room.height / height) || 1;
  const stage = useRef<HTMLDivElement>(null);
  const hover = useRef<HTMLDivElement>(null);
  const highlight = useRef<HTMLDivElement>(null);
  const cursor = useRef<HTMLDivElement>(null);

  useEffect(() => {
    const observer = new ResizeObserver(([entry]) => entry && setRoom(entry.contentRect));
    if (stage.current) observer.observe(stage.current);
    let frame = requestAnimationFrame(function follow() {
      const marks = session.store.getState();
      const { pointer } = player.store.getState();
      if (hover.current) placeMarker(hover.current, player.boundsOf(marks.pointer));
      if (highlight.current) placeMarker(highlight.current, player.boundsOf(marks.highlight));
      if (cursor.current) placeMarker(cursor.current, player.boundsOf(pointer), pointer);
      frame = requestAnimationFrame(follow);
    });
    return () => {
      observer.disconnect();
      cancelAnimationFrame(frame);
      session.watch(undefined);
    };
  }, [session, player]);

  function positionOf({ currentTarget, clientX, clientY }: MouseEvent): [number, number] {
    const { x, y } = currentTarget.getBoundingClientRect();
    return [(clientX - x) / scale, (clientY - y) / scale];
  }

  function toggleHighlight(target: Target | undefined) {
    session.mark({ highlight: target?.id === session.store.getState().highlight?.id ? undefined : target });
  }

  function onKeyDown(event: KeyboardEvent) {
    const { pointer, highlight: highlighted } = session.store.getState();
    const step = STEPS[event.key];
    if (step) session.mark({ pointer: player.step(pointer ?? highlighted, step) });
    else if (event.key === "Enter" || event.key === " ") toggleHighlight(pointer);
    else if (event.key === "Escape") session.mark({ highlight: undefined });
    else return;
    event.preventDefault();
    event.stopPropagation();
  }

  return (
    <div ref={stage} className={styles.stage}>
      <div className={styles.page} style={{ width, height, "--scale": scale } as CSSProperties}>
        <iframe
          title={t("cobrowse.page")}
          src={session.frameUrl}
          sandbox="allow-same-origin"
          tabIndex={-1}
          onLoad={({ currentTarget }) =>
            player.attach(currentTarget) ? session.watch((batch) => player.apply(batch)) : session.end("failed")
          }
        />
        <div
          role="application"
          aria-label={t("cobrowse.keyboard")}
          // biome-ignore lint/a11y/noNoninteractiveTabindex: the arrow keys move the pointer.
          tabIndex={0}
          className={styles.input}
          onPointerMove={(event) => session.mark({ pointer: player.targetAt(...positionOf(event)) })}
          onPointerLeave={() => session.mark({ pointer: undefined })}
          onBlur={() => session.mark({ pointer: undefined })}
          onClick={(event) => toggleHighlight(player.targetAt(...positionOf(event)))}
          onWheel={(event) => player.scrollAt(...positionOf(event), event.deltaX, event.deltaY)}
          onKeyDown={onKeyDown}
        >
          <div ref={hover} className={styles.hover} hidden />
          <div ref={highlight} className={styles.highlight} hidden />
          <div ref={cursor} className={styles.cursor} hidden>
            <MousePointer2 size={22} />
          </div>
        </div>
      </div>
    </div>
  );
}
