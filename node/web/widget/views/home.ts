import type { Schemas } from "@kaiwa/sdk";
import { SendHorizontal, X } from "lucide";
import type { Attributes } from "../context";
import { form, h, icon, iconButton, memo, setChildren, setText } from "../dom";
import { language, localized, t, translated } from "../i18n";
import type { Messenger } from "../messenger";
import { report } from "../parts";
import { attachmentsView } from "./attachments";
import { availabilityView } from "./availability";
import { draftInput } from "./composer";
import { historyView } from "./history";
import type { Screen } from "./view";

function fieldView({ draft, settings }: Messenger, field: Schemas["WidgetField"]) {
  const { name, label, required, type = "text", choices = [] } = field;
  const autocomplete = type === "email" || type === "tel" ? type : undefined;
  const input = choices.length
    ? h("select", { name, required }, ...["", ...choices].map((value) => h("option", { value }, value)))
    : h("input", { name, required, type, autocomplete, maxLength: 1000, step: "any" });
  input.addEventListener("input", () => draft.update({ answers: { ...draft.answers, [name]: input.value } }));
  return {
    element: h("label", { className: "field" }, localized(label, settings?.widget.default_language) ?? name, input),
    update() {
      const value = draft.answers[name] ?? "";
      if (input.value !== value) input.value = value;
    },
  };
}

function attributesOf({ draft, settings, options }: Messenger): Attributes {
  const attributes: Attributes = { language: language.replace(/-.*/, ""), ...options.attributes?.() };
  for (const { name, type } of settings?.widget.fields ?? []) {
    const answer = draft.answers[name];
    if (answer) attributes[name] = type === "number" ? Number(answer) : answer;
  }
  return attributes;
}

/** The greeting, availability, the form that starts a conversation, and earlier conversations. */
export function homeScreen(messenger: Messenger, signal: AbortSignal): Screen {
  const { settings, options } = messenger;
  const greeting = translated(settings?.widget.greeting) ?? t("home.greeting");
  const header = h(
    "div",
    { className: "header home-header" },
    settings?.logo_url && h("img", { className: "logo", src: messenger.url(settings.logo_url), alt: "" }),
    h("h2", { id: "title", className: "truncate" }, messenger.title),
    options.close && iconButton(X, t("launcher.close"), { id: "minimize", onclick: options.close }),
  );
  const availability = availabilityView(messenger, () => attributesOf(messenger));
  const fields = (settings?.widget.fields ?? []).map((field) => fieldView(messenger, field));
  const emailLabel = { en: t("interactive.optional", { label: t("transcript.address") }) };
  const email = fieldView(messenger, { name: "email", type: "email", label: emailLabel });
  /** Whether the form asks how to reach the customer. It keeps asking, so that a field does not vanish while in use. */
  let asksEmail = false;
  const message = draftInput(messenger, "start-text");
  const files = attachmentsView(messenger, signal);
  const label = h("span");
  const submit = h("button", { className: "button primary" }, label, icon(SendHorizontal, "mirror"));
  let articles: ReturnType<typeof import("./articles").articlesView> | undefined;
  let isConnecting = false;

  async function start() {
    if (isConnecting) return;
    isConnecting = true;
    messenger.notify();
    await options.ensureConnected?.();
    isConnecting = false;
    const address = email.element.isConnected && messenger.draft.answers.email?.trim();
    const attributes = { ...attributesOf(messenger), ...(address && { email: address }), ...articles?.attributes() };
    if (!signal.aborted) messenger.chat?.start(attributes);
    messenger.update();
  }

  const startForm = form(
    { id: "start-form", className: "card stack", "aria-label": t("start.heading") },
    start,
    availability.element,
    ...fields.map(({ element }) => element),
    h("label", { className: "field" }, t("start.message"), message.element),
    files.element,
    h("div", { className: "actions" }, files.button, submit),
  );
  startForm.onchange = ({ target }) => target instanceof HTMLSelectElement && void availability.refresh();
  if (settings?.widget.articles) {
    import("./articles").then(({ articlesView }) => {
      articles = articlesView(messenger, signal);
      messenger.update();
    }, report);
  }
  const cards = h("div", { className: "cards stack" });
  const hero = h("p", { className: greeting.length > 60 ? "hero long" : "hero" }, greeting);
  const historyOf = memo((chat: Messenger["chat"]) => chat && historyView(messenger, chat, signal));

  function update() {
    const { chat } = messenger;
    const history = historyOf(chat);
    const isStarting = isConnecting || Boolean(chat?.isStarting);
    const { staffed = true, can_wait } = availability.current() ?? {};
    const hasField = settings?.widget.fields?.some(({ name }) => name === "email");
    asksEmail ||= !staffed && Boolean(can_wait);
    if (!asksEmail || hasField || chat?.hasSignedEmail || options.attributes?.().email) email.element.remove();
    else if (!email.element.parentNode) files.element.before(email.element);
    // Disabling the button would drop the focus.
    submit.setAttribute("aria-disabled", String(isStarting));
    setText(label, t(isStarting ? "start.pending" : "start.submit"));
    const isHistoryFirst = Boolean(chat?.hasOpenConversation || chat?.unread);
    // Articles go below the button, which must not move away under a finger.
    setChildren(
      cards,
      isHistoryFirst && history?.element,
      startForm,
      articles?.element,
      !isHistoryFirst && history?.element,
    );
    for (const view of [availability, ...fields, email, message, files, history, articles]) view?.update?.();
  }

  return { header, element: h("div", { id: "home" }, hero, cards), update };
}
