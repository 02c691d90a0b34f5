import type { EntryContent, Schemas, TranscriptEntry } from "@kaiwa/sdk";
import { Ellipsis, FileText } from "lucide";
import { REACTION_SYMBOLS } from "../../sdk/reactions";
import { parseRich } from "../../sdk/rich";
import type { Player } from "../audio/player";
import type { Chat } from "../chat/chat";
import { isDeleted } from "../chat/deleted";
import { reactionsIn } from "../chat/reactions";
import { h, icon, setText } from "../dom";
import { formatMoment, formatSize, formatTime, messageText } from "../format";
import { t } from "../i18n";
import { linkify } from "../links";
import type { Messenger } from "../messenger";
import { parts, report } from "../parts";
import { authorView } from "./avatar";
import { type Items, menu } from "./menu";
import type { View } from "./view";
import { showImage } from "./viewer";

/** Returns the menu items of an entry that reads as `shown`. */
export type Actions = (entry: TranscriptEntry, shown: string) => ReturnType<Items>;

/** How long before its expiry a download link is replaced. */
const LINK_MARGIN_MS = 300_000;
const LINK_RETRY_MS = 20_000;

/** Describes an entry that is not a message. Returns `undefined` for kinds that customers are not shown. */
export function eventText(chat: Chat, content: EntryContent): string | undefined {
  switch (content.kind) {
    case "joined":
    case "participant_joined":
      return t("event.joined", { name: chat.agentName(content.agent) });
    case "left":
    case "participant_left":
      return t("event.left", { name: chat.agentName(content.agent) });
    case "external_participant":
      return t(content.joined ? "event.joined" : "event.left", { name: content.name });
    case "scheduled":
      return t("status.scheduled", { time: formatMoment(content.at_ms) });
    case "callback_requested":
      return t("callback.confirmed", { number: content.contact });
    case "paused":
    case "resumed":
    case "closed":
    case "reopened":
      return t(`event.${content.kind}`);
    default:
      return undefined;
  }
}

/** Shows a message's text. Markdown appears as plain text until its renderer has loaded. */
export function bubble(body: Schemas["Text"]): HTMLElement {
  const rich = parseRich(body);
  const text = rich ? [rich.text, rich.place].filter(Boolean).join("\n") : messageText(body.text);
  const [quoted = "", quote] = /^> (.+)\n+(?=[^>\n])/.exec(text) ?? [];
  const element = h(
    "div",
    { className: "bubble", dir: "auto" },
    quote && h("blockquote", {}, quote),
    ...linkify(text.slice(quoted.length)),
  );
  if (body.media_type === "text/markdown") {
    parts
      .markdown()
      .then(({ renderMarkdown }) => element.replaceChildren(...renderMarkdown(text)))
      .catch(report);
  }
  return element;
}

function fileView(
  messenger: Messenger,
  chat: Chat,
  { file, name, bytes, media_type }: Schemas["EntryContentFile"],
): View {
  const label = [icon(FileText), h("span", {}, h("bdi", {}, name), h("small", {}, formatSize(bytes)))];
  const link = h("a", { className: "bubble file", target: "_blank", rel: "noreferrer" }, ...label);
  const element = h("div", { className: "media" }, link);
  const image = /^image\/(png|jpeg|gif|webp)$/.test(media_type) && h("img", { alt: name });
  let player: Player | undefined;
  // The link remains if the host page's policy or the browser rejects the media.
  if (image) {
    image.onload = () => {
      link.className = "picture";
      link.replaceChildren(image);
      link.onclick = (event) => {
        if (event.ctrlKey || event.metaKey || event.shiftKey) return;
        event.preventDefault();
        showImage(messenger.panel, link.href, name);
      };
    };
  }
  if (media_type.startsWith("audio/")) {
    parts.audio().then(({ widgetPlayer }) => {
      player = widgetPlayer(messenger.root, name);
      player.audio.addEventListener("error", () => element.replaceChildren(link));
      element.replaceChildren(h("div", { className: "bubble audio" }, player.element));
      if (link.href) player.setSource(link.href);
    }, report);
  }
  let path: string | undefined;
  let renewAt = 0;

  function update() {
    if (messenger.isOpen && chat.connection.now() > renewAt) {
      renewAt = chat.connection.now() + LINK_RETRY_MS;
      chat.http.json<Schemas["FileLink"]>("GET", `/v1/files/${file}/link`).then(({ url, until_ms }) => {
        [path, renewAt] = [url, Math.max(renewAt, until_ms - LINK_MARGIN_MS)];
        update();
      }, report);
    }
    if (!path || link.href === messenger.url(path)) return;
    link.href = messenger.url(path);
    if (image && !image.naturalWidth) image.src = link.href;
    player?.setSource(link.href);
  }
  return { element, update };
}

function actionsMenu({ root }: Messenger, items: Items): HTMLElement {
  const element = menu(root, items, { icon: Ellipsis, label: t("message.actions") });
  // It is not a part of the message that a screen reader announces.
  element.setAttribute("aria-live", "off");
  // The transcript would clip a menu that opens toward its nearer end.
  const turn = () => {
    const { top = 0, height = 0 } = element.closest(".scroller")?.getBoundingClientRect() ?? {};
    element.classList.toggle("upward", element.getBoundingClientRect().top > top + height / 2);
  };
  element.addEventListener("click", turn, { capture: true });
  return element;
}

/** One row of the transcript: a message, a file or an event. */
export function entryView(
  messenger: Messenger,
  chat: Chat,
  entry: TranscriptEntry,
  actions: Actions,
  signal: AbortSignal,
): View {
  const { content, conversation, seq, at_ms } = entry;
  const element = h("li", { className: "entry" });
  if (content.kind !== "message" && content.kind !== "file") {
    element.classList.add("event");
    element.title = formatMoment(at_ms);
    return { element, update: () => setText(element, eventText(chat, content)) };
  }

  const time = formatTime(at_ms);
  // A revision replaces the entry, and so this view. Only its record tells a deletion from what a customer has typed.
  const revisions = chat
    .entries(conversation)
    .flatMap(({ content }) => (content.kind === "entry_revised" && content.of === seq ? [content.deleted] : []));
  const deleted =
    (isDeleted(content) || revisions.includes(true)) && h("div", { className: "bubble deleted" }, t("event.deleted"));
  const body: View =
    content.kind === "file" ? fileView(messenger, chat, content) : { element: deleted || bubble(content.body) };
  const meta = h("small", { className: "meta", "aria-live": "off" });
  const reaction = h("span", { className: "reaction", hidden: true });
  const author = content.author.role === "customer" ? undefined : authorView(messenger);
  element.classList.add(author ? "theirs" : "mine");
  element.append(
    author?.byline ?? h("span", { className: "sr-only" }, t("author.you")),
    author?.avatar ?? "",
    body.element,
    author ? reaction : "",
    meta,
  );

  const isEdited = !deleted && revisions.length > 0;
  const stamp = isEdited ? `${time} · ${t("message.edited")}` : time;
  meta.classList.toggle("edited", isEdited);
  setText(meta, stamp);

  const isRich = content.kind === "message" && Boolean(parseRich(content.body));
  // biome-ignore lint/performance/useDomNodeTextContent: a copy needs the line breaks between paragraphs
  const items = () => actions(entry, body.element.innerText);
  if (!deleted && !isRich) element.append(actionsMenu(messenger, items));
  if (!deleted && isRich) {
    parts
      .interactive()
      .then(
        ({ renderInteractive }) => signal.aborted || body.element.replaceWith(renderInteractive(chat, entry, signal)),
      )
      .catch((error) => {
        report(error);
        if (author) meta.before(h("p", { className: "error" }, t("error.generic")));
      });
  }
  return {
    element,
    update() {
      body.update?.();
      const emoji = reactionsIn(chat.entries(conversation)).get(seq);
      reaction.hidden = !emoji;
      setText(reaction, emoji && REACTION_SYMBOLS[emoji]);
      if (author) author.show(chat.authors.of(content.author));
      else setText(meta, `${stamp} · ${t(`message.${chat.progressOf(conversation, seq)}`)}`);
    },
  };
}
