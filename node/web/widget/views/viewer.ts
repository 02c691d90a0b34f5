import { X } from "lucide";
import { h, iconButton } from "../dom";
import { t } from "../i18n";
import { link } from "../links";

/** Shows a picture over the whole page, with a link to its file. */
export function showImage(parent: HTMLElement, src: string, name: string): void {
  const close = iconButton(X, t("common.close"), { autofocus: true, onclick: () => dialog.close() });
  const dialog: HTMLDialogElement = h(
    "dialog",
    { id: "viewer", "aria-label": name },
    h("div", {}, link(src, name), close),
    h("img", { src, alt: name }),
  );
  dialog.onclose = () => dialog.remove();
  dialog.addEventListener("click", ({ target }) => target === dialog && dialog.close());
  // Escape must not also close the panel.
  dialog.onkeydown = (event) => event.stopPropagation();
  parent.append(dialog);
  dialog.showModal();
}
