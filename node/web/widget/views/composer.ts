import { ArrowUp } from "lucide";
import type { Chat } from "../chat/chat";
import { form, h, iconButton, isComposing, memo } from "../dom";
import { t } from "../i18n";
import type { Messenger } from "../messenger";
import { parts, report } from "../parts";
import { attachmentsView } from "./attachments";
import { draftInput, emojiButton } from "./input";
import { childScope, type View } from "./view";

const TYPING_REPEAT_MS = 3000;
const TYPING_IDLE_MS = 4000;

/** Tells the agent while the customer types in `input`. Returns a function that ends the indicator. */
function reportTyping(chat: Chat, conversation: string, input: HTMLElement): () => void {
  let repeatAt = 0;
  let timer: number | undefined;
  const send = (typing: boolean) => {
    repeatAt = typing ? performance.now() + TYPING_REPEAT_MS : 0;
    if (chat.conversations.get(conversation)?.phase === "assigned")
      chat.connection.send({ type: "typing", conversation, typing });
  };
  const stop = () => repeatAt && send(false);
  input.addEventListener("input", () => {
    clearTimeout(timer);
    timer = window.setTimeout(stop, TYPING_IDLE_MS);
    if (performance.now() > repeatAt) send(true);
  });
  return stop;
}

/** The form that sends the draft's text and files to a conversation. Arrow Up calls `editLast` while it has no text. */
export function composerView(
  messenger: Messenger,
  chat: Chat,
  conversation: string,
  editLast: () => void,
  signal: AbortSignal,
): View {
  const { draft } = messenger;
  const text = draftInput(messenger, "text");
  const input = text.element;
  input.setAttribute("aria-label", t("start.message"));
  input.addEventListener("keydown", (event) => {
    const hasModifier = event.shiftKey || event.altKey || event.ctrlKey || event.metaKey;
    if (event.key !== "ArrowUp" || input.value || hasModifier || isComposing(event)) return;
    // The key would otherwise move the caret of the editor that gets the focus.
    event.preventDefault();
    editLast();
  });
  const stopTyping = reportTyping(chat, conversation, input);
  const files = attachmentsView(messenger, signal);
  const tools = h("div", { className: "tools" });
  const submit = iconButton(ArrowUp, t("common.send"), { type: "submit", className: "icon-button primary" });

  function send() {
    const message = draft.text.trim();
    draft.update({ text: "" });
    stopTyping();
    if (message) void chat.send({ text: message });
    draft.sendFiles(chat);
    input.focus();
  }
  const element = form(
    { id: "compose" },
    send,
    files.element,
    files.refusal,
    h("div", { className: "text-row" }, input),
    h("div", { className: "toolbar" }, files.button, emojiButton(messenger, input), tools, submit),
  );

  // The microphone must stop when its controls leave the screen.
  let scope: AbortController | undefined;
  const mountTools = memo((isVisible: boolean) => {
    scope?.abort();
    tools.replaceChildren();
    if (!isVisible) return;
    scope = childScope(signal);
    const sendFile = (file: File) => draft.sendFiles(chat, draft.stage([file]));
    const composer = { form: element, input, tools, signal: scope.signal, sendFile };
    parts
      .voice()
      .then(({ mountVoice }) => composer.signal.aborted || mountVoice(chat, composer))
      .catch(report);
  });

  return {
    element,
    update() {
      text.update();
      files.update();
      submit.disabled = !draft.text.trim() && !draft.staged.length;
      mountTools(messenger.isOpen && element.isConnected);
    },
  };
}
