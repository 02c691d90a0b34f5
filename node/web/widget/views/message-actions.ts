import type { TranscriptEntry } from "@kaiwa/sdk";
import { Copy, Pencil, TextQuote, Trash } from "lucide";
import type { Chat } from "../chat/chat";
import { h, isComposing } from "../dom";
import { t } from "../i18n";
import type { Messenger } from "../messenger";
import { confirmForm, dismissible, requestForm } from "./forms";
import type { MenuItem } from "./menu";

/** How long the server lets a customer change a message. */
const REVISION_WINDOW_MS = 15 * 60_000;
const QUOTE_LENGTH_MAX = 200;

/** Shows a form above the composer, until it calls `close`. */
export type Ask = (create: (chat: Chat, conversation: string, close: () => void) => HTMLElement) => void;

function editForm(text: string, save: (text: string) => Promise<unknown>, close: () => void) {
  const input = h("textarea", { value: text, rows: 3, required: true, dir: "auto", enterKeyHint: "done" });
  const label = h("label", { className: "field" }, t("message.edit"), input);
  const element = requestForm("edit-form", input, () => save(input.value.trim()).then(close), label);
  input.onkeydown = (event) => {
    if (event.key !== "Enter" || event.shiftKey || isComposing(event)) return;
    event.preventDefault();
    element.requestSubmit();
  };
  return dismissible(element, t("common.save"), close);
}

/** Returns the start of a message as one quoted line. */
function quoteOf(text: string): string {
  const characters = [...text.replace(/\s+/g, " ").trim()];
  return `> ${characters.slice(0, QUOTE_LENGTH_MAX).join("")}${characters.length > QUOTE_LENGTH_MAX ? "…" : ""}\n`;
}

/** Returns the menu of a message or file. `shown` is the message's text without its markup. */
export function messageItems(
  messenger: Messenger,
  chat: Chat,
  { content, conversation, seq, at_ms }: TranscriptEntry,
  shown: string,
  ask: Ask,
): (MenuItem | false)[] {
  const { draft } = messenger;
  const isMine = "author" in content && content.author.role === "customer";
  const path = `/v1/conversations/${conversation}/entries/${seq}`;
  const revise: Ask = (create) =>
    chat.connection.now() - at_ms < REVISION_WINDOW_MS ? ask(create) : chat.notify(t("error.not_recallable"));
  const save = (text: string) => chat.http.json("PATCH", path, { body: { text } });
  const remove = () => chat.http.json("DELETE", path);
  function quote() {
    draft.update({ text: quoteOf(content.kind === "file" ? content.name : shown) + draft.text });
    messenger.focus();
  }
  async function copy() {
    try {
      await navigator.clipboard.writeText(shown);
      chat.notify(t("message.copied"));
    } catch {
      // A page without HTTPS has no clipboard API.
      chat.notify(t("error.generic"));
    }
  }
  return [
    { id: "quote", icon: TextQuote, label: t("message.quote"), run: quote },
    content.kind === "message" && { id: "copy", icon: Copy, label: t("message.copy"), run: copy },
    isMine &&
      content.kind === "message" && {
        id: "edit",
        icon: Pencil,
        label: t("message.edit"),
        run: () => revise((_chat, _conversation, close) => editForm(content.body.text, save, close)),
      },
    isMine && {
      id: "delete",
      icon: Trash,
      label: t("message.delete"),
      run: () =>
        revise((_chat, _conversation, close) =>
          confirmForm("delete-form", t("message.deleteQuestion"), t("message.delete"), remove, close),
        ),
    },
  ];
}
