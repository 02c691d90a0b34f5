import { type ComponentProps, type KeyboardEvent, useRef, useState } from "react";
import type { ShiftActions } from "./rows";
import { dragged, type Handle, lengthOf, type Shift, type Span, STEP } from "./shifts";

const CLICK_TOLERANCE_PX = 3;

function focusNeighbor(control: HTMLElement, offset: number) {
  const bars = [...(control.closest("tbody")?.querySelectorAll<HTMLElement>("[data-shift]") ?? [])];
  const own = control.matches("[data-shift]")
    ? bars.indexOf(control)
    : bars.findIndex((bar) => bar.parentElement === control.parentElement);
  bars[own + offset]?.focus();
}

function editByKey(event: KeyboardEvent<HTMLElement>, shift: Shift, handle: Handle, actions: ShiftActions) {
  const { key, currentTarget } = event;
  if (event.altKey || event.ctrlKey || event.metaKey) return;
  if (key === "ArrowLeft" || key === "ArrowRight") {
    const part = handle === "shift" && event.shiftKey ? "end" : handle;
    actions.replace(shift, dragged(shift, part, key === "ArrowLeft" ? -STEP : STEP));
  } else if (key === "ArrowUp" || key === "ArrowDown") {
    focusNeighbor(currentTarget, key === "ArrowUp" ? -1 : 1);
  } else if ((key === "Delete" || key === "Backspace") && !event.repeat) {
    const track = currentTarget.parentElement;
    actions.replace(
      shift,
      typeof handle === "number" ? { ...shift, breaks: shift.breaks.toSpliced(handle, 1) } : undefined,
    );
    requestAnimationFrame(() => track?.querySelector("button")?.focus());
  } else return;
  event.preventDefault();
}

/**
 * Returns the handlers of the shifts and breaks in one track, whose width stands for `range`, and the result of the
 * current drag. Touch scrolls the timeline instead of dragging, and a tap opens the shift's dialog.
 */
export function useShiftDrag(range: Span, actions: ShiftActions | undefined) {
  const [preview, setPreview] = useState<{ before: Shift; after: Shift; handle: Handle }>();
  const drag = useRef<{ before: Shift; handle: Handle; x: number; msPerPixel: number }>(undefined);
  const hasMoved = useRef(false);

  function resultAt(clientX: number) {
    if (!drag.current) return undefined;
    const { before, handle, x, msPerPixel } = drag.current;
    hasMoved.current ||= Math.abs(clientX - x) > CLICK_TOLERANCE_PX;
    const steps = hasMoved.current ? Math.round(((clientX - x) * msPerPixel) / STEP) : 0;
    return { before, handle, after: dragged(before, handle, steps * STEP) };
  }

  function stop() {
    drag.current = undefined;
    setPreview(undefined);
  }

  function handlers(shift: Shift, handle: Handle): ComponentProps<"button"> {
    if (!actions) return { disabled: true };
    return {
      onPointerDown({ button, pointerType, pointerId, clientX, target, currentTarget }) {
        hasMoved.current = false;
        if (button !== 0 || pointerType === "touch" || !currentTarget.parentElement) return;
        const edge = (target as HTMLElement).dataset.edge as Handle | undefined;
        const msPerPixel = lengthOf(range) / currentTarget.parentElement.clientWidth;
        drag.current = { before: shift, handle: edge ?? handle, x: clientX, msPerPixel };
        currentTarget.setPointerCapture(pointerId);
      },
      onPointerMove: ({ clientX }) => setPreview(resultAt(clientX)),
      onPointerUp({ clientX }) {
        const result = resultAt(clientX);
        if (result) actions.replace(result.before, result.after);
        stop();
      },
      onLostPointerCapture: stop,
      // A click from the keyboard has no count.
      onClick: ({ detail }) => (detail === 0 || !hasMoved.current) && actions.edit(shift),
      onKeyDown: (event) =>
        drag.current ? event.key === "Escape" && stop() : editByKey(event, shift, handle, actions),
    };
  }

  return { preview, handlers };
}
