// The controls that expand the window. They are loaded when the panel first opens.

import { Maximize2, Minimize2 } from "lucide";
import { h, icon, memo } from "../dom";
import { t } from "../i18n";
import type { Messenger } from "../messenger";
import type { MenuItem } from "./menu";

const isExpanded = ({ host }: Messenger) => host.classList.contains("expanded");

const describe = (expanded: boolean) =>
  expanded ? { icon: Minimize2, label: t("chat.shrink") } : { icon: Maximize2, label: t("chat.expand") };

/** Returns the menu item that switches the window's size, unless the chat fills the screen. */
export function sizeItem(messenger: Messenger): MenuItem | undefined {
  const { host, options } = messenger;
  if (!options.resize || host.classList.contains("full")) return undefined;
  return { id: "resize", ...describe(isExpanded(messenger)), run: options.resize };
}

/** Returns the same action as a button, for a header. It follows the window's size until `signal` aborts. */
export function sizeButton(messenger: Messenger, signal: AbortSignal): HTMLElement | undefined {
  const { resize } = messenger.options;
  if (!resize || signal.aborted) return undefined;
  const button = h("button", { id: "resize", type: "button", className: "icon-button", onclick: resize });
  const draw = memo((expanded: boolean) => {
    const { icon: shapes, label } = describe(expanded);
    button.title = label;
    button.setAttribute("aria-label", label);
    button.replaceChildren(icon(shapes));
  });
  const update = () => draw(isExpanded(messenger));
  signal.addEventListener("abort", messenger.rendered.subscribe(update));
  update();
  return button;
}
