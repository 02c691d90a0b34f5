import { addStyles, h, isComposing } from "../dom";
import { language, t } from "../i18n";
import { createPicker } from "./picker";
import css from "./popover.css?inline";

/** Closes the picker that is open or loading. */
let open: AbortController | undefined;

/** Opens or closes the picker that inserts an emoji at the caret of `input`. Rejects if it cannot be downloaded. */
export async function togglePicker(root: ShadowRoot, button: HTMLElement, input: HTMLTextAreaElement): Promise<void> {
  const wasOpen = button.getAttribute("aria-expanded") === "true";
  open?.abort();
  if (wasOpen) return;
  const scope = new AbortController();
  const { signal } = scope;
  open = scope;
  function onPick(emoji: string) {
    input.setRangeText(emoji, input.selectionStart, input.selectionEnd, "end");
    input.dispatchEvent(new Event("input", { bubbles: true }));
    input.focus();
    scope.abort();
  }
  const labels = { search: t("emoji.search"), recent: t("emoji.recent"), none: t("emoji.none"), tone: t("emoji.tone") };
  const picker = await createPicker(root, { language, labels, onPick });
  if (signal.aborted || !input.isConnected) return;

  addStyles(root, css);
  const dialog = h(
    "div",
    { id: "emoji", role: "dialog", tabIndex: -1, "aria-label": t("emoji.insert") },
    picker.element,
  );
  dialog.onkeydown = (event) => {
    if (event.key !== "Escape" || isComposing(event)) return;
    event.preventDefault();
    button.focus();
    scope.abort();
  };
  // The form around the picker has its own uses for this event.
  dialog.onchange = (event) => event.stopPropagation();
  const closeIfOutside = (event: Event) =>
    event.composedPath().some((target) => target === dialog || target === button) || scope.abort();
  // A click, unlike a press, cannot move the controls from under the pointer.
  document.addEventListener("click", closeIfOutside, { signal, capture: true });
  input.addEventListener("focus", () => scope.abort(), { signal });
  signal.addEventListener("abort", () => {
    dialog.remove();
    button.setAttribute("aria-expanded", "false");
  });
  button.setAttribute("aria-expanded", "true");
  input.form?.append(dialog);
  dialog.scrollIntoView({ block: "nearest" });
  picker.focus();
}
