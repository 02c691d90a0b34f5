import type { EntryContent, Schemas, TranscriptEntry } from "@kaiwa/sdk";
import { FileText } from "lucide";
import { parseRich } from "../../sdk/rich";
import type { Player } from "../audio/player";
import type { Chat } from "../chat/chat";
import { isDeleted } from "../chat/deleted";
import { h, icon, setText } from "../dom";
import { formatMoment, formatSize, formatTime, messageText } from "../format";
import { t } from "../i18n";
import { linkify } from "../links";
import type { Messenger } from "../messenger";
import { parts, report } from "../parts";
import { authorView } from "./avatar";
import type { View } from "./view";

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
  const element = h("div", { className: "bubble", dir: "auto" }, ...linkify(text));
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

/** One row of the transcript: a message, a file or an event. */
export function entryView(messenger: Messenger, chat: Chat, entry: TranscriptEntry, signal: AbortSignal): View {
  const { content, conversation, seq, at_ms } = entry;
  const element = h("li", { className: "entry" });
  if (content.kind !== "message" && content.kind !== "file") {
    element.classList.add("event");
    element.title = formatMoment(at_ms);
    return { element, update: () => setText(element, eventText(chat, content)) };
  }

  const time = formatTime(at_ms);
  const deleted = isDeleted(content) && h("div", { className: "bubble deleted" }, t("event.deleted"));
  const body: View =
    content.kind === "file" ? fileView(messenger, chat, content) : { element: deleted || bubble(content.body) };
  const meta = h("small", { className: "meta", "aria-live": "off" }, time);
  const author = content.author.role === "customer" ? undefined : authorView(messenger);
  element.classList.add(author ? "theirs" : "mine");
  element.append(
    author?.byline ?? h("span", { className: "sr-only" }, t("author.you")),
    author?.avatar ?? "",
    body.element,
    meta,
  );

  // An edit replaces the entry, and so this view.
  const isRevision = ({ content }: TranscriptEntry) => content.kind === "entry_revised" && content.of === seq;
  if (author && !deleted && chat.entries(conversation).some(isRevision)) {
    meta.append(` · ${t("message.edited")}`);
    meta.classList.add("edited");
  }

  if (content.kind === "message" && !deleted && parseRich(content.body)) {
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
      if (author) author.show(chat.authors.of(content.author));
      else setText(meta, `${time} · ${t(`message.${chat.progressOf(conversation, seq)}`)}`);
    },
  };
}
