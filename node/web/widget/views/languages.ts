// The language menu. It is loaded when the panel first opens.

import { Languages } from "lucide";
import type { Chat } from "../chat/chat";
import { chooseLanguage, chosenLanguage, LANGUAGES, language, languageAttributes, matchLanguage, t } from "../i18n";
import type { Messenger } from "../messenger";
import { report } from "../parts";
import { type MenuItem, menu } from "./menu";

/** Returns a language's name in that language, so that its readers find it. */
function ownName(tag: string): string {
  const name = new Intl.DisplayNames(tag, { type: "language" }).of(tag) ?? tag;
  return name.charAt(0).toLocaleUpperCase(tag) + name.slice(1);
}

/** The language last sent, by chat and conversation. Sending it once keeps two devices from undoing each other forever. */
const sent = new WeakMap<Chat, Map<string, string>>();

/** Makes the customer's choice the language of their open chats. */
function tellConversations({ chat }: Messenger): void {
  if (!chosenLanguage || chat?.connection.status !== "connected") return;
  const known = sent.get(chat) ?? new Map<string, string>();
  sent.set(chat, known);
  for (const [id, { phase, channel, attributes }] of chat.conversations) {
    if (phase === "closed" || channel !== "web_chat" || known.get(id) === language) continue;
    const isCurrent = !known.has(id) && attributes?.chosen_language === language;
    known.set(id, language);
    if (isCurrent) continue;
    const body = { attributes: languageAttributes() };
    chat.http.json("PATCH", `/v1/conversations/${id}/attributes`, body).catch((error) => {
      report(error);
      if (error?.code === "network") known.delete(id);
    });
  }
}

/** Returns the item that lists the offered languages, unless there is only one. It keeps chats told until `signal` aborts. */
export function languageItem(messenger: Messenger, signal: AbortSignal): MenuItem | undefined {
  const listed = messenger.settings?.widget.languages?.flatMap((tag) => matchLanguage(tag, LANGUAGES) ?? []);
  const tags = [...new Set(listed?.length ? listed : LANGUAGES)];
  if (tags.length < 2 || signal.aborted) return undefined;
  const stop = messenger.rendered.subscribe(() => tellConversations(messenger));
  signal.addEventListener("abort", stop);
  tellConversations(messenger);
  const choice = (tag: string): MenuItem => ({
    id: `language-${tag}`,
    label: ownName(tag),
    lang: tag,
    isChecked: tag === language,
    run: () => chooseLanguage(tag).then((isLoaded) => messenger.notify(isLoaded ? undefined : t("error.network"))),
  });
  const items = () => tags.map(choice).sort((a, b) => a.label.localeCompare(b.label, "en"));
  return { id: "language", icon: Languages, label: t("chat.language"), items };
}

/** Returns the language menu as a button of its own, for a header. */
export function languageMenu(messenger: Messenger, signal: AbortSignal): HTMLElement | undefined {
  const item = languageItem(messenger, signal);
  return item?.items && menu(messenger.root, item.items, { ...item, icon: Languages });
}
