// The server keeps mentions until they are seen, so they also reach a user who was offline.

import { Emitter, type Schemas } from "@kaiwa/sdk";
import { api, customerName, getConversation, getSession, onFrame, unwrap } from "@/data";
import { parseBody } from "@/data/body";
import { t } from "@/i18n";
import { addNotice, markNoticesRead, type Notice, restoreNotices, useNotices } from "./notices";

const PREFIX = "mention:";
const DETAIL_MAX = 200;

/** The `agent_seq` of the mentions that the server lists as unseen, in ascending order. */
let unseen: number[] = [];
/** Whether the last attempt to load the mentions has succeeded. */
let isLoaded = false;
let lastAgentSeq: number | undefined;
let queue: Promise<unknown> = Promise.resolve();

/** Runs requests in order. A failed one is made up for on the next focus. */
function enqueue(task: () => Promise<unknown>): void {
  queue = queue.then(task).catch((error) => console.warn("failed to synchronize mentions", error));
}

function toNotice({ agent_seq, at_ms, by, by_name, conversation, entry }: Schemas["MentionResponse"]): Notice {
  const common = { id: PREFIX + agent_seq, at_ms, conversation: conversation?.conversation };
  const name = conversation
    ? customerName(getConversation(conversation.conversation) ?? conversation)
    : t("agent.customer");
  const content = entry?.content;
  if (content?.kind === "undelivered") {
    // The failed recipient is not always the customer: it can be a Cc address or part of a side conversation.
    const title = t(content.unconfirmed ? "agent.notice.unconfirmed" : "agent.notice.undelivered", { name });
    return { ...common, kind: "undelivered", title, detail: content.why };
  }
  const title =
    by === getSession().agent
      ? t("agent.notice.attention", { name })
      : t("agent.notice.mention", { agent: by_name ?? t("agent.unknownAgent"), name });
  return {
    ...common,
    kind: "mention",
    title,
    detail: content && "body" in content ? parseBody(content.body).text.slice(0, DETAIL_MAX) : undefined,
  };
}

async function load(): Promise<void> {
  isLoaded = false;
  const { mentions } = await unwrap(api.GET("/v1/me/mentions"));
  isLoaded = true;
  unseen = mentions.map(({ agent_seq }) => agent_seq).sort((a, b) => a - b);
  for (const mention of mentions) addNotice(toNotice(mention));
  // The others were seen in another tab or on another device.
  markNoticesRead(({ id }) => id.startsWith(PREFIX) && !unseen.some((seq) => id === PREFIX + seq));
  await acknowledge();
}

/** The server has one cursor for all mentions, so it advances only up to the oldest unread one. */
async function acknowledge(): Promise<void> {
  const isUnread = (seq: number) => useNotices.getState().some(({ id, isRead }) => id === PREFIX + seq && !isRead);
  const oldestUnread = unseen.find(isUnread) ?? Infinity;
  const until = unseen.findLast((seq) => seq < oldestUnread);
  if (until === undefined) return;
  await unwrap(api.POST("/v1/me/mentions/seen", { body: { until } }));
  unseen = unseen.filter((seq) => seq > until);
}

/** Emits when the user was mentioned, or has missed notifications. */
const outdated = new Emitter();

onFrame((frame) => {
  if (!("agent_seq" in frame)) return;
  const previous = frame.type === "snapshot" ? frame.agent_seq : frame.agent_seq - 1;
  if (frame.type === "mentioned" || previous !== lastAgentSeq) outdated.emit();
  lastAgentSeq = frame.agent_seq;
});

/** Keeps the notification list and the server's mentions in step until the returned function is called. */
export function syncMentions(): () => void {
  const reload = () => enqueue(load);
  // Unseen mentions may have been seen in another tab.
  const onFocus = () => (!isLoaded || unseen.length > 0) && reload();
  restoreNotices();
  // An agent's first snapshot loads them otherwise.
  if (lastAgentSeq !== undefined || !getSession().permissions.includes("conversations:handle")) reload();
  addEventListener("focus", onFocus);
  const stopFrames = outdated.subscribe(reload);
  const stopNotices = useNotices.subscribe(() => enqueue(acknowledge));
  return () => {
    removeEventListener("focus", onFocus);
    stopFrames();
    stopNotices();
  };
}
