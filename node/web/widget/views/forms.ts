import { ApiError } from "@kaiwa/sdk";
import { Star } from "lucide";
import type { Chat } from "../chat/chat";
import { type Child, form, h, icon, isComposing } from "../dom";
import { errorText, locale, t } from "../i18n";
import type { Messenger } from "../messenger";

/** The server refuses a longer rating comment. */
const COMMENT_MAX_BYTES = 2000;

/** Creates a form that runs one `submit` at a time, and shows its failure as the error of `input`. */
export function requestForm(id: string, input: HTMLElement, submit: () => Promise<unknown>, ...children: Child[]) {
  const failure = h("p", { id: `${id}-error`, className: "error", role: "alert" });
  const setFailure = (text: string) => {
    failure.textContent = text;
    input.setAttribute("aria-invalid", String(Boolean(text)));
  };
  async function run() {
    if (element.hasAttribute("aria-busy")) return;
    element.setAttribute("aria-busy", "true");
    setFailure("");
    await submit().catch((error) => {
      const isAddress =
        error instanceof ApiError && /^invalid_(value|address)$/.test(error.code) && input.matches("[type=email]");
      setFailure(isAddress ? t("transcript.invalid") : errorText(error));
      input.focus();
    });
    element.removeAttribute("aria-busy");
  }
  const element = form({ id, className: "card stack", oninput: () => setFailure("") }, run, ...children);
  input.setAttribute("aria-describedby", failure.id);
  (input.closest("label") ?? input).after(failure);
  return element;
}

/** Returns the customer's email address from this conversation or an earlier one, or an empty string. */
export function knownAddress(chat: Chat, conversation: string): string {
  const attributes = chat.conversations.get(conversation)?.attributes;
  return String(attributes?.["token.email"] ?? attributes?.email ?? chat.history.latest("email") ?? "");
}

/** Adds a form's buttons. Cancel and Escape call `close`. */
export function dismissible(element: HTMLElement, action: string, close: () => void): HTMLElement {
  const cancel = h("button", { type: "button", className: "button", onclick: close }, t("common.cancel"));
  element.append(h("div", { className: "actions" }, cancel, h("button", { className: "button primary" }, action)));
  element.onkeydown = (event) => {
    if (event.key !== "Escape" || isComposing(event)) return;
    event.preventDefault();
    close();
  };
  return element;
}

export function endForm(chat: Chat, _conversation: string, close: () => void) {
  const end = () => {
    chat.act("close");
    close();
  };
  const question = t("chat.endQuestion");
  const element = form(
    { id: "end-form", className: "card stack", "aria-label": question },
    end,
    h("strong", {}, question),
  );
  return dismissible(element, t("chat.end"), close);
}

/** Asks before it runs `submit`. Calls `close` when that has succeeded or the customer cancels. */
export function confirmForm(
  id: string,
  question: string,
  action: string,
  submit: () => Promise<unknown>,
  close: () => void,
) {
  const text = h("p", { tabIndex: -1 }, question);
  return dismissible(
    requestForm(id, text, () => submit().then(close), text),
    action,
    close,
  );
}

export function forgetForm({ options }: Messenger, close: () => void) {
  const forget = async () => options.forgetVisitor?.();
  return confirmForm("forget-form", t("chat.forgetQuestion"), t("chat.forget"), forget, close);
}

interface Prompt {
  id: string;
  /** What is asked for, as a value of `autocomplete`. */
  type: "tel" | "email" | "name";
  label: string;
  action: string;
  value?: string;
  submit(value: string): Promise<unknown>;
}

/** Asks for one value. Calls `close` when it was accepted or the customer cancels. */
function promptForm({ id, type, label, action, value = "", submit }: Prompt, close: () => void) {
  const input = h("input", { value, autocomplete: type, required: true, maxLength: 200, dir: "auto" });
  if (type !== "name") Object.assign(input, { type, dir: "ltr" });
  const element = requestForm(
    id,
    input,
    // Japanese input methods produce full-width digits.
    () => submit(input.value.normalize("NFKC").trim()).then(close),
    h("label", { className: "field" }, label, input),
  );
  return dismissible(element, action, close);
}

export function callbackForm(chat: Chat, conversation: string, close: () => void) {
  const submit = (contact: string) => chat.connection.command({ type: "callback", conversation, contact });
  return promptForm(
    { id: "callback", type: "tel", label: t("callback.number"), action: t("callback.submit"), submit },
    close,
  );
}

export const saveAddress = (chat: Chat, conversation: string, address: string) =>
  chat.http.json("PUT", `/v1/conversations/${conversation}/follow-up`, { address });

/** Says how a reply will reach the customer. It promises an email only if a mailbox will send one. */
export const replyPromise = ({ features }: Messenger, address: string) =>
  t(features?.email_replies ? "away.byEmail" : "away.here", { address });

export function addressForm(messenger: Messenger, chat: Chat, conversation: string, close: () => void) {
  async function submit(address: string) {
    await saveAddress(chat, conversation, address);
    chat.notify(replyPromise(messenger, address));
  }
  const value = knownAddress(chat, conversation);
  return promptForm(
    {
      id: "address-form",
      type: "email",
      value,
      label: t("transcript.address"),
      action: t("interactive.submit"),
      submit,
    },
    close,
  );
}

export function nameForm(chat: Chat, conversation: string, close: () => void) {
  async function submit(name: string) {
    await chat.http.json("PATCH", `/v1/conversations/${conversation}/attributes`, {
      attributes: { name: name || null },
    });
    chat.notify(t("common.saved"));
  }
  const value = String(chat.conversations.get(conversation)?.attributes?.name ?? "");
  return promptForm(
    { id: "name-form", type: "name", value, label: t("chat.name"), action: t("common.save"), submit },
    close,
  );
}

const transcriptOptions = () => ({ language: locale, time_zone: Intl.DateTimeFormat().resolvedOptions().timeZone });

export function emailTranscriptForm(chat: Chat, conversation: string, close: () => void) {
  async function submit(address: string) {
    await chat.http.json("POST", `/v1/conversations/${conversation}/transcript`, { address, ...transcriptOptions() });
    chat.notify(t("transcript.sent", { address }));
  }
  const value = knownAddress(chat, conversation);
  return promptForm(
    { id: "email-form", type: "email", value, label: t("transcript.address"), action: t("transcript.email"), submit },
    close,
  );
}

export async function downloadTranscript({ options }: Messenger, chat: Chat, conversation: string): Promise<void> {
  const widget = options.widget?.split("/")[1];
  const query = new URLSearchParams({ ...transcriptOptions(), ...(widget && { widget: decodeURIComponent(widget) }) });
  try {
    const response = await chat.http.fetch(`/v1/conversations/${conversation}/transcript?${query}`);
    if (options.saveTranscript) return options.saveTranscript(await response.text());
    const href = URL.createObjectURL(await response.blob());
    h("a", { href, download: "chat.txt" }).click();
    setTimeout(() => URL.revokeObjectURL(href), 10_000);
  } catch (error) {
    chat.notify(errorText(error));
  }
}

/** Like `maxLength`, but in UTF-8 bytes: shortens what was just inserted, and keeps the text around it. */
function limitBytes(input: HTMLTextAreaElement, maxBytes: number) {
  const encoder = new TextEncoder();
  const encode = (text: string, bytes: number) => encoder.encodeInto(text, new Uint8Array(bytes));
  const enforce = () => {
    const { value, selectionEnd: caret } = input;
    const after = encode(value.slice(caret), maxBytes);
    const before = encode(value.slice(0, caret), maxBytes - after.written);
    if (before.read + after.read === value.length) return;
    input.value = value.slice(0, before.read) + value.slice(caret, caret + after.read);
    input.setSelectionRange(before.read, before.read);
  };
  // Changing the value would cancel an input method's composition.
  input.addEventListener("input", (event) => (event as InputEvent).isComposing || enforce());
  input.addEventListener("compositionend", enforce);
}

/** Five stars. Choosing one reveals the comment and the button that submits both. */
export function ratingForm(chat: Chat, conversation: string, onRated: () => void) {
  let rating = 0;
  const comment = h("textarea", {
    id: "comment",
    rows: 2,
    placeholder: t("rating.comment"),
    "aria-label": t("rating.comment"),
  });
  limitBytes(comment, COMMENT_MAX_BYTES);
  const details = h(
    "div",
    { className: "stack", hidden: true },
    comment,
    h("button", { className: "button primary" }, t("rating.submit")),
  );
  const stars: HTMLElement[] = [1, 2, 3, 4, 5].map((count) => {
    const onchange = () => {
      rating = count;
      details.hidden = false;
      for (const [index, star] of stars.entries()) star.classList.toggle("filled", index < count);
    };
    const radio = h("input", {
      type: "radio",
      name: "rating",
      value: String(count),
      required: true,
      onchange,
      "aria-label": t("rating.stars", { count }),
    });
    return h("label", {}, radio, icon(Star));
  });
  async function submit() {
    await chat.connection.command({ type: "rate", conversation, rating, comment: comment.value.trim() || undefined });
    // The comment of a changed rating is added to the earlier one.
    comment.value = "";
    onRated();
  }
  return requestForm(
    "rating",
    comment,
    submit,
    h("fieldset", { className: "stars" }, h("legend", {}, t("rating.heading")), ...stars),
    details,
  );
}
