import type { TranscriptEntry } from "@kaiwa/sdk";
import { Copy, Pencil, SmilePlus, TextQuote, Trash } from "lucide";
import { REACTION_SYMBOLS, type Reaction } from "../../sdk/reactions";
import { parseRich } from "../../sdk/rich";
import type { Chat } from "../chat/chat";
import { reactionsIn } from "../chat/reactions";
import { h, isComposing } from "../dom";
import { errorText, t } from "../i18n";
import type { Messenger } from "../messenger";
import { confirmForm, dismissible, requestForm } from "./forms";
import type { MenuItem } from "./menu";

/** How long the server lets a customer change a message. */
const REVISION_WINDOW_MS = 15 * 60_000;
const QUOTE_LENGTH_MAX = 200;
const REACTIONS: Reaction[] = ["thumbs_up", "thumbs_down", "heart", "laugh", "thanks"];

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

const pathOf = ({ conversation, seq }: TranscriptEntry) => `/v1/conversations/${conversation}/entries/${seq}`;
const isRecent = (chat: Chat, { at_ms }: TranscriptEntry) => chat.connection.now() - at_ms < REVISION_WINDOW_MS;

function editorOf(entry: TranscriptEntry, text: string): Parameters<Ask>[0] {
  return (chat, _conversation, close) =>
    editForm(text, (edited) => chat.http.json("PATCH", pathOf(entry), { body: { text: edited } }), close);
}

/** Opens the editor for the customer's last message, if that is text that they can still change. */
export function editLastMessage(chat: Chat, ask: Ask): void {
  const entry = chat
    .entries()
    .findLast(({ content }) => content.kind === "message" && content.author.role === "customer");
  if (entry?.content.kind !== "message" || !isRecent(chat, entry)) return;
  const { body } = entry.content;
  if (!parseRich(body) && !["[deleted]", "[redacted]"].includes(body.text)) ask(editorOf(entry, body.text));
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
  entry: TranscriptEntry,
  shown: string,
  ask: Ask,
): (MenuItem | false)[] {
  const { draft } = messenger;
  const { content, conversation, seq } = entry;
  const isMine = "author" in content && content.author.role === "customer";
  const path = pathOf(entry);
  const revise: Ask = (create) => (isRecent(chat, entry) ? ask(create) : chat.notify(t("error.not_recallable")));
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
  /** Choosing the current reaction takes it back. */
  function reactionItem(emoji: Reaction): MenuItem {
    const isChecked = reactionsIn(chat.entries(conversation)).get(seq) === emoji;
    const run = () =>
      chat.http
        .json("POST", `${path}/reactions`, { emoji, removed: isChecked })
        .catch((error) => chat.notify(errorText(error)));
    return { id: `react-${emoji}`, label: REACTION_SYMBOLS[emoji], isChecked, run };
  }
  return [
    !isMine && { id: "react", icon: SmilePlus, label: t("message.react"), items: () => REACTIONS.map(reactionItem) },
    { id: "quote", icon: TextQuote, label: t("message.quote"), run: quote },
    content.kind === "message" && { id: "copy", icon: Copy, label: t("message.copy"), run: copy },
    isMine &&
      content.kind === "message" && {
        id: "edit",
        icon: Pencil,
        label: t("message.edit"),
        run: () => revise(editorOf(entry, content.body.text)),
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
