import clsx from "clsx";
import { type HTMLAttributes, type KeyboardEvent, type PointerEvent, useEffect, useRef, useState } from "react";
import { t } from "@/i18n";
import styles from "./Inbox.module.css";
import { type Pane, useLayout } from "./layout";

/** The smallest and largest width of each pane, in pixels. */
const LIMITS = { views: [160, 360], list: [260, 720], panel: [260, 560] } as const;
const STEP_PX = 16;

interface ResizablePaneProps extends HTMLAttributes<HTMLElement> {
  pane: Pane;
  /** Removes the handle and ignores the stored width, for a pane that fills the window. */
  isFixed?: boolean;
}

/**
 * A pane with a handle on the side of the conversation, which follows the WAI-ARIA window splitter pattern. Enter or a
 * double click restores the default width.
 */
export function ResizablePane({ pane, isFixed, className, children, ...props }: ResizablePaneProps) {
  const [min, max] = LIMITS[pane];
  const direction = pane === "panel" ? -1 : 1;
  const element = useRef<HTMLDivElement>(null);
  const width = useLayout((layout) => layout.widths[pane]);
  const setWidth = (next?: number) =>
    useLayout.setState(({ widths }) => ({
      widths: { ...widths, [pane]: next === undefined ? next : Math.round(Math.max(min, Math.min(next, max))) },
    }));

  // A pane shrinks below its stored width before the conversation gets too narrow.
  const [actual, setActual] = useState<number>(min);
  useEffect(() => {
    const observer = new ResizeObserver(() => setActual(element.current?.offsetWidth ?? 0));
    if (element.current) observer.observe(element.current);
    return () => observer.disconnect();
  }, []);
  const measure = () => element.current?.offsetWidth ?? actual;

  const grip = useRef({ x: 0, width: 0 });
  function onPointerDown(event: PointerEvent) {
    event.currentTarget.setPointerCapture(event.pointerId);
    grip.current = { x: event.clientX, width: measure() };
  }
  function onPointerMove({ currentTarget, pointerId, clientX }: PointerEvent) {
    if (currentTarget.hasPointerCapture(pointerId))
      setWidth(grip.current.width + direction * (clientX - grip.current.x));
  }
  function onKeyDown(event: KeyboardEvent) {
    const step = direction * STEP_PX;
    const targets: Record<string, number | undefined> = {
      ArrowLeft: measure() - step,
      ArrowRight: measure() + step,
      Home: min,
      End: max,
      Enter: undefined,
    };
    if (!(event.key in targets)) return;
    event.preventDefault();
    setWidth(targets[event.key]);
  }

  const Element = pane === "panel" ? "aside" : "div";
  const handle = !isFixed && (
    // biome-ignore lint/a11y/useSemanticElements: an `hr` cannot be operated.
    <div
      role="separator"
      tabIndex={0}
      aria-orientation="vertical"
      aria-label={t(`inbox.resize.${pane}`)}
      aria-valuemin={min}
      aria-valuemax={max}
      aria-valuenow={actual}
      className={clsx(styles.handle, "no-print")}
      onDoubleClick={() => setWidth()}
      {...{ onPointerDown, onPointerMove, onKeyDown }}
    />
  );
  return (
    <>
      {direction < 0 && handle}
      <Element
        {...props}
        ref={element}
        className={clsx(styles[pane], className)}
        style={isFixed ? undefined : { width, minWidth: min }}
      >
        {children}
      </Element>
      {direction > 0 && handle}
    </>
  );
}
