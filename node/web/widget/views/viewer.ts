import { X } from "lucide";
import { h, iconButton } from "../dom";
import { t } from "../i18n";
import { link } from "../links";
import { zoomable } from "../zoom";

/** Shows a picture over the whole page, with a link to its file. */
export function showImage(parent: HTMLElement, src: string, name: string): void {
  const close = iconButton(X, t("common.close"), { autofocus: true, onclick: () => dialog.close() });
  const image = h("img", { src, alt: name });
  const stage = h("figure", { tabIndex: 0 }, image);
  const zoom = zoomable(stage, image);
  const dialog: HTMLDialogElement = h(
    "dialog",
    { id: "viewer", "aria-label": name },
    h("div", {}, link(src, name), close),
    stage,
  );
  dialog.onclose = () => dialog.remove();
  dialog.addEventListener("click", ({ target }) => (target === dialog || target === stage) && dialog.close());
  dialog.onkeydown = (event) => {
    // Escape must not also close the panel.
    event.stopPropagation();
    zoom.onKey(event);
  };
  parent.append(dialog);
  dialog.showModal();
}
