import type { Chat } from "../chat/chat";
import type { Summary } from "../chat/history";
import { h, memo, setChildren, setText } from "../dom";
import { formatDay, formatTime, isSameDay, messageText } from "../format";
import { t } from "../i18n";
import type { Messenger } from "../messenger";
import { authorView } from "./avatar";
import { keyedViews, type View } from "./view";

function rowView(messenger: Messenger, chat: Chat, summary: Summary): View {
  const { conversation, preview, agent } = summary;
  const author = authorView(messenger);
  const at = preview?.at_ms ?? summary.started_at_ms;
  const when = isSameDay(at, Date.now()) ? formatTime(at) : formatDay(at);
  const last = messageText(preview?.text ?? "");
  const text = preview?.from === "customer" ? t("home.you", { text: last }) : last;
  const dot = h("span", { className: "unread", role: "img", "aria-label": t("home.unread") });
  return {
    element: h(
      "button",
      { className: "summary", onclick: () => chat.select(conversation) },
      author.avatar,
      h(
        "span",
        {},
        author.byline,
        h(
          "small",
          { className: "muted" },
          summary.closed && `${t(summary.merged_into ? "status.merged" : "status.ended")} · `,
          when,
        ),
      ),
      h("span", {}, h("bdi", { className: "muted truncate" }, text), dot),
    ),
    update() {
      author.show(chat.authors.agent(agent));
      dot.hidden = !(chat.conversations.has(conversation) ? chat.unreadIn(conversation).length : summary.unread);
    },
  };
}

/** The list of the customer's conversations. It is hidden while there are none. */
export function historyView(messenger: Messenger, chat: Chat, signal: AbortSignal): View {
  const { history } = chat;
  const element = h("section", { id: "history", className: "card" });
  const heading = h("h3", {}, t("home.conversations"));
  const more = h("button", { className: "chip", onclick: () => history.load(history.nextCursor) });
  const rows = keyedViews<Summary>(
    signal,
    (item) => JSON.stringify(item),
    (item) => rowView(messenger, chat, item),
  );
  const reload = memo((_cursors: string) => void history.load());
  return {
    element,
    update() {
      if (messenger.isOpen && chat.connection.status === "connected")
        reload(JSON.stringify(chat.connection.transcripts.cursors()));
      const hasMore = Boolean(history.nextCursor || history.error);
      element.hidden = !history.items.length && !hasMore;
      setText(more, t(history.error ? "common.retry" : "home.more"));
      setChildren(element, heading, ...rows(history.items), hasMore && more);
    },
  };
}
