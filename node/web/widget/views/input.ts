import { Smile } from "lucide";
import { h, iconButton, isComposing, memo } from "../dom";
import { t } from "../i18n";
import type { Messenger } from "../messenger";
import { parts, report } from "../parts";

/** A text area that edits the draft and grows with it. Enter submits its form, and Shift+Enter starts a new line. */
export function draftInput(messenger: Messenger, id: string) {
  const { draft } = messenger;
  const element = h("textarea", {
    id,
    rows: 1,
    placeholder: t("composer.placeholder"),
    enterKeyHint: "send",
  });
  element.oninput = () => draft.update({ text: element.value });
  element.onkeydown = (event) => {
    if (event.key !== "Enter" || event.shiftKey || isComposing(event)) return;
    event.preventDefault();
    if (draft.text.trim() || draft.staged.length) element.form?.requestSubmit();
  };
  const resize = memo((text: string, isVisible: boolean) => {
    element.dir = text && "auto";
    element.style.height = "";
    if (text && isVisible) element.style.height = `${element.scrollHeight + 2 * element.clientTop}px`;
  });
  return {
    element,
    update() {
      // Assigning the same value would interrupt an input method.
      if (element.value !== draft.text) element.value = draft.text;
      resize(draft.text, messenger.isOpen);
    },
  };
}

/** The button that opens the emoji picker for `input`. */
export function emojiButton(messenger: Messenger, input: HTMLTextAreaElement): HTMLElement {
  const onclick = () =>
    parts
      .emoji()
      .then(({ togglePicker }) => togglePicker(messenger.root, button, input))
      .catch((error) => {
        report(error);
        messenger.notify(t("error.reload"));
      });
  const button = iconButton(Smile, t("emoji.insert"), { onclick, "aria-haspopup": "dialog", "aria-expanded": false });
  return button;
}
