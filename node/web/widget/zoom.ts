/** Zooming and panning for the image viewers of the widget and the application. */

/** The factor of one press of a key or button. */
export const ZOOM_STEP = 1.5;
const CLICK_ZOOM = 3;
/** A large image can go further, to twice its own size. */
const ZOOM_MAX = 8;
const DRAG_MIN_PX = 4;
const PAN_PX = 60;
const FACTORS: Record<string, number> = { "+": ZOOM_STEP, "=": ZOOM_STEP, "-": 1 / ZOOM_STEP, "0": 0 };
const PANS: Record<string, [number, number]> = {
  ArrowLeft: [-PAN_PX, 0],
  ArrowRight: [PAN_PX, 0],
  ArrowUp: [0, -PAN_PX],
  ArrowDown: [0, PAN_PX],
};

export interface Zoom {
  /** Multiplies the size. The image never gets smaller than it was at first. */
  by(factor: number): void;
  /** Returns whether the key zoomed or panned. */
  onKey(event: KeyboardEvent): boolean;
}

/** Zooms `image` on a click or the wheel. It starts fitted to `stage`, which scrolls, so touch screens pan natively. */
export function zoomable(stage: HTMLElement, image: HTMLImageElement): Zoom {
  let zoom = 1;
  let drag: { x: number; y: number; left: number; top: number } | undefined;
  let hasDragged = false;

  /** The point under the pointer, or else the center, stays where it is. */
  function by(factor: number, pointer?: MouseEvent) {
    const [before, view] = [image.getBoundingClientRect(), stage.getBoundingClientRect()];
    if (!image.naturalWidth || !before.width) return;
    const fitted = before.width / zoom;
    zoom = Math.min(zoom * factor, Math.max(ZOOM_MAX, (2 * image.naturalWidth) / fitted));
    // Steps in and out do not cancel exactly.
    if (zoom < 1.001) zoom = 1;
    const isZoomed = zoom > 1;
    image.style.width = isZoomed ? `${fitted * zoom}px` : "";
    image.style.maxWidth = image.style.maxHeight = isZoomed ? "none" : "";
    image.style.cursor = isZoomed ? "grab" : "";
    const after = image.getBoundingClientRect();
    const scale = after.width / before.width;
    const x = pointer?.clientX ?? view.left + view.width / 2;
    const y = pointer?.clientY ?? view.top + view.height / 2;
    stage.scrollBy(after.left + (x - before.left) * scale - x, after.top + (y - before.top) * scale - y);
  }

  image.draggable = false;
  stage.onwheel = (event) => {
    event.preventDefault();
    // A pinch on a touchpad arrives as small steps with Ctrl.
    const pixels = event.deltaY * (event.deltaMode ? 30 : event.ctrlKey ? 4 : 1);
    by(Math.exp(-pixels / 400), event);
  };
  image.onpointerdown = ({ pointerType, pointerId, button, clientX: x, clientY: y }) => {
    hasDragged = false;
    if (pointerType !== "mouse" || button) return;
    drag = { x, y, left: stage.scrollLeft, top: stage.scrollTop };
    image.setPointerCapture(pointerId);
  };
  image.onpointermove = ({ clientX, clientY }) => {
    if (!drag) return;
    const [right, down] = [clientX - drag.x, clientY - drag.y];
    hasDragged ||= Math.hypot(right, down) > DRAG_MIN_PX;
    stage.scrollTo(drag.left - right, drag.top - down);
  };
  image.onpointerup = image.onpointercancel = () => {
    drag = undefined;
  };
  image.onclick = (event) => {
    // The second click of a double click would undo the first.
    if (!hasDragged && event.detail < 2) by(zoom > 1 ? 0 : CLICK_ZOOM, event);
  };
  return {
    by,
    onKey(event) {
      const [factor, pan] = [FACTORS[event.key], PANS[event.key]];
      if (event.ctrlKey || event.metaKey || event.altKey) return false;
      if (factor !== undefined) by(factor);
      else if (pan && zoom > 1) stage.scrollBy(...pan);
      else return false;
      event.preventDefault();
      return true;
    },
  };
}
