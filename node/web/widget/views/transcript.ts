import { type ApiError, readStored, type Schemas, type TranscriptEntry, writeStored } from "@kaiwa/sdk";
import { ArrowDown } from "lucide";
import type { Chat } from "../chat/chat";
import { h, iconButton, setChildren, setText } from "../dom";
import { formatDay, isSameDay } from "../format";
import { errorText, t } from "../i18n";
import type { Messenger } from "../messenger";
import { authorView } from "./avatar";
import { type Actions, bubble, entryView, eventText } from "./entry";
import { keyedViews, type View } from "./view";

/** How many entries are rendered at first, and added when the reader reaches the top. */
const PAGE = 200;
/** Within this distance of the end, the list follows new entries. */
const NEAR_END_PX = 60;
const NEAR_TOP_PX = 200;
/** Messages of one sender within this time share a name and a timestamp. */
const GROUP_MS = 300_000;

type Unsent = { id: string; body: Schemas["Text"]; error?: ApiError };

const senderOf = ({ content }: TranscriptEntry) => "author" in content && JSON.stringify(content.author);
const isGroup = (first?: TranscriptEntry, second?: TranscriptEntry) =>
  Boolean(first && second && senderOf(first) === senderOf(second) && second.at_ms - first.at_ms < GROUP_MS);

function unsentView(messenger: Messenger, chat: Chat, { body, error }: Unsent): View {
  const status = error ? t("message.failed", { reason: errorText(error) }) : t("message.sending");
  const meta = h("small", { className: "meta" }, status);
  function resend() {
    // The refusal has returned the text to the draft.
    const { draft } = messenger;
    const [lines, own] = [`\n${draft.text}\n`, `\n${body.text}\n`];
    draft.update({ text: lines.replace(own, "\n").trim() });
    void chat.send(body);
    messenger.focus();
  }
  const retry =
    error && error.code !== "too_large" && h("button", { className: "chip", onclick: resend }, t("common.retry"));
  return { element: h("li", { className: `entry mine ${error ? "failed" : "pending"}` }, bubble(body), meta, retry) };
}

function typingView(messenger: Messenger, chat: Chat) {
  const author = authorView(messenger);
  const label = h("span", { className: "sr-only" });
  const dots = h("div", { className: "bubble" }, h("i"), h("i"), h("i"), label);
  const element = h("div", { id: "typing", className: "entry theirs" }, author.avatar, dots);
  return {
    element,
    update() {
      element.hidden = !chat.typing;
      if (!chat.typing) return;
      const typist = chat.authors.of(chat.typing);
      author.show(typist);
      setText(label, t("chat.typing", { name: typist.name }));
    },
  };
}

/** The scrolling list of a conversation's entries, followed by `footer`. */
export function transcriptView(
  messenger: Messenger,
  chat: Chat,
  id: string,
  footer: HTMLElement,
  actions: Actions,
  signal: AbortSignal,
) {
  const list = h("ol", { id: "entries" });
  const typing = typingView(messenger, chat);
  // The column is reversed, so `scrollTop` is 0 at the end, and the browser keeps the end in view on any resize.
  const area = h(
    "div",
    { className: "scroller", tabIndex: 0, role: "log", "aria-label": t("chat.messages"), "aria-live": "off" },
    h("div", {}, list, typing.element, footer),
  );
  const toEnd = () => area.scrollTop && area.scrollTo(0, 0);
  const latest = iconButton(ArrowDown, t("chat.latest"), { id: "latest", hidden: true });
  latest.onclick = () => {
    toEnd();
    area.focus();
  };
  const pixelsAbove = () => area.scrollHeight + area.scrollTop - area.clientHeight;
  // A redaction replaces the entry object, and so its row.
  const rows = keyedViews<TranscriptEntry>(
    signal,
    (entry) => entry,
    (entry, scope) => entryView(messenger, chat, entry, actions, scope),
  );
  const days = keyedViews<TranscriptEntry>(
    signal,
    ({ seq }) => seq,
    ({ at_ms }) => ({ element: h("li", { className: "day" }, formatDay(at_ms)) }),
  );
  const unsent = keyedViews<Unsent>(
    signal,
    (item) => (item.error ? item : item.id),
    (item) => unsentView(messenger, chat, item),
  );
  /** The index of the first rendered entry. */
  let from: number | undefined;
  let previous = { entries: 0, sending: 0, isOpen: false };
  // A customer who is following earlier instructions keeps their place on the next page.
  const placeKey = `${chat.storageKey}:place:${id}`;
  let place = readStored<[from: number, pixelsAbove: number]>(placeKey);
  if (place) writeStored(placeKey, null);
  const savePlace = () =>
    writeStored(placeKey, area.scrollTop < -NEAR_END_PX ? [from, pixelsAbove()] : (place ?? null));
  addEventListener("pagehide", savePlace, { signal });

  function draw(isAnnounced: boolean) {
    area.setAttribute("aria-live", isAnnounced ? "polite" : "off");
    const isShown = ({ content }: TranscriptEntry) =>
      ["message", "file"].includes(content.kind) || eventText(chat, content);
    const entries = from === undefined ? [] : chat.entries(id).slice(from).filter(isShown);
    const firstOfDay = entries.filter(({ at_ms }, index) => !isSameDay(at_ms, entries[index - 1]?.at_ms ?? 0));
    const headings = days(firstOfDay);
    const children = rows(entries).flatMap((row, index) => {
      const entry = entries[index];
      row.classList.toggle("follows", isGroup(entries[index - 1], entry));
      row.classList.toggle("followed", isGroup(entry, entries[index + 1]));
      return [entry && headings[firstOfDay.indexOf(entry)], row];
    });
    setChildren(list, ...children, ...unsent([...chat.sending, ...chat.failed]));
    typing.update();
  }

  area.onscroll = () => {
    latest.hidden = area.scrollTop > -area.clientHeight / 2;
    if (!from || pixelsAbove() > NEAR_TOP_PX) return;
    from = Math.max(0, from - PAGE);
    draw(false);
  };

  function update() {
    const { entries, isLoaded } = chat.connection.transcripts.get(id);
    const now = { entries: entries.length, sending: chat.sending.length, isOpen: messenger.isOpen };
    const mustJump = now.sending > previous.sending || !previous.isOpen;
    const follows = mustJump || area.scrollTop > -NEAR_END_PX;
    const above = pixelsAbove();
    const wasDrawn = from !== undefined;
    if (!isLoaded) from = undefined;
    else if (from === undefined || (follows && entries.length - from > 2 * PAGE))
      from = Math.max(0, entries.length - PAGE);
    if (isLoaded && place) from = place[0];
    draw(wasDrawn);
    if (isLoaded && place) {
      area.scrollTop += place[1] - pixelsAbove();
      place = undefined;
    } else if (!follows) {
      // Most browsers have kept the position. Setting it regardless would stop a scroll that is under way.
      const moved = above - pixelsAbove();
      if (Math.abs(moved) > 1) area.scrollTop += moved;
    } else if (mustJump || now.entries > previous.entries) toEnd();
    previous = now;
  }

  return { element: h("div", { className: "transcript" }, area, latest), update };
}
