import type { Chat } from "../chat/chat";
import { addStyles, h, setChildren, setText } from "../dom";
import { t } from "../i18n";
import type { Messenger } from "../messenger";
import css from "../styles/away.css?inline";
import { describeAvailability } from "./availability";
import { knownAddress, requestForm } from "./forms";

/** Tells a waiting customer that nobody is available and how the reply will reach them, or asks for an address. */
export function awayView(messenger: Messenger, chat: Chat, id: string) {
  addStyles(messenger.root, css);
  const [headline, detail] = [h("strong"), h("p", { className: "muted" })];
  const input = h("input", { type: "email", autocomplete: "email", required: true, maxLength: 254, dir: "ltr" });
  let isChanging = false;
  async function save() {
    await chat.http.json("PUT", `/v1/conversations/${id}/follow-up`, { address: input.value.normalize("NFKC").trim() });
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
    update();
    input.focus();
  };

  function update() {
    const signed = attribute("token.email");
    const address = isChanging ? undefined : (signed ?? attribute("email"));
    // The default shows only until the customer edits the field.
    input.defaultValue = knownAddress(chat, id);
    const availability = messenger.settings?.availability;
    // The widget's availability can be a minute old, and adds only the opening time.
    const isClosed = availability && !availability.open;
    setText(headline, isClosed ? describeAvailability(messenger, availability)[0] : t("availability.away"));
    const promise = messenger.features?.email_replies ? "away.byEmail" : "away.here";
    setText(detail, address ? t(promise, { address }) : t("away.ask"));
    setChildren(element, status, address ? !signed && change : form);
  }

  return { element, update };
}
