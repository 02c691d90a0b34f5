import type { Chat } from "../chat/chat";
import { addStyles, h, setChildren, setText } from "../dom";
import { t } from "../i18n";
import type { Messenger } from "../messenger";
import css from "../styles/away.css?inline";
import { knownAddress, replyPromise, requestForm, saveAddress } from "./forms";

/** Tells a waiting customer that nobody is available and how the reply will reach them, or asks for an address. */
export function awayView(messenger: Messenger, chat: Chat, id: string) {
  addStyles(messenger.root, css);
  const [headline, detail] = [h("strong"), h("p", { className: "muted" })];
  const input = h("input", { type: "email", autocomplete: "email", required: true, maxLength: 254, dir: "ltr" });
  let isChanging = false;
  async function save() {
    await saveAddress(chat, id, input.value.normalize("NFKC").trim());
    isChanging = false;
    messenger.focus();
  }
  const form = requestForm(
    "away-form",
    input,
    save,
    h("label", { className: "field" }, t("transcript.address"), input),
    h("button", { className: "button primary" }, t("interactive.submit")),
  );
  form.classList.remove("card");
  const change = h("button", { className: "chip" }, t("away.change"));
  const status = h("div", { role: "status" }, headline, detail);
  const element = h("div", { id: "away", className: "card stack" });
  const attribute = (name: string) => chat.conversations.get(id)?.attributes?.[name]?.toString();
  change.onclick = () => {
    isChanging = true;
    input.value = attribute("email") ?? "";
    draw();
    input.focus();
  };

  function draw() {
    const signed = attribute("token.email");
    const address = isChanging ? undefined : (signed ?? attribute("email"));
    // The default shows only until the customer edits the field.
    input.defaultValue = knownAddress(chat, id);
    setText(detail, address ? replyPromise(messenger, address) : t("away.ask"));
    setChildren(element, status, address ? !signed && change : form);
  }

  /** Outside business hours, `offline` says when the team is back. */
  function update(offline?: string) {
    setText(headline, offline ?? t("availability.away"));
    draw();
  }

  return { element, update };
}
