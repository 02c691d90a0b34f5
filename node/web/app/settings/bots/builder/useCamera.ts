import { useReactFlow, useViewportStore } from "@xyflow/react";
import { useEffect, useEffectEvent } from "react";
import { useMediaQuery } from "@/ui";
import type { Placement } from "../flow/layout";
import { START } from "../flow/model";

/** The space for the toolbars, in pixels. */
const MARGIN = { x: 24, y: 64 };
/** A flow that would be smaller than this is shown in part, so that its text stays legible. */
const LEGIBLE_ZOOM = 0.75;

/** Returns the shortest shift that brings the range from `start` to `end` inside `length`. */
const shift = (start: number, end: number, length: number) => Math.max(-start, Math.min(0, length - end));

/** Frames the flow, and keeps the `current` step in view. Returns a function that pans to any other step. */
export function useCamera(placements: Map<string, Placement>, current: string) {
  const { getViewport, setViewport, viewportInitialized } = useReactFlow();
  const width = useViewportStore((state) => state.width);
  const height = useViewportStore((state) => state.height);
  const panMs = useMediaQuery("(prefers-reduced-motion: reduce)") ? 0 : 200;

  function reveal(name = "", { x, y, zoom } = getViewport(), duration = panMs) {
    const box = placements.get(name)?.box;
    if (!box) return;
    const [left, top] = [x + box.x * zoom, y + box.y * zoom];
    const dx = shift(left - MARGIN.x, left + box.width * zoom + MARGIN.x, width);
    const dy = shift(top - MARGIN.y, top + box.height * zoom + MARGIN.y, height);
    if (dx || dy || !duration) void setViewport({ x: x + dx, y: y + dy, zoom }, { duration, interpolate: "linear" });
  }

  const frame = useEffectEvent(() => {
    const boxes = [...placements.values()].map(({ box }) => box);
    const left = Math.min(...boxes.map((box) => box.x));
    const right = Math.max(...boxes.map((box) => box.x + box.width));
    const bottom = Math.max(...boxes.map((box) => box.y + box.height));
    const fit = Math.min(1, (width - 2 * MARGIN.x) / (right - left), (height - 2 * MARGIN.y) / bottom);
    const zoom = Math.max(fit, LEGIBLE_ZOOM);
    reveal(placements.has(current) ? current : START, { x: (width - (left + right) * zoom) / 2, y: MARGIN.y, zoom }, 0);
  });
  const follow = useEffectEvent((name: string) => reveal(name));

  useEffect(() => follow(current), [current]);
  useEffect(() => {
    if (viewportInitialized && width) frame();
  }, [viewportInitialized, width]);
  return reveal;
}
