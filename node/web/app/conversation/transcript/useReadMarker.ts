import type { Conversation, TranscriptEntry } from "@kaiwa/sdk";
import { type RefObject, useEffect, useEffectEvent, useRef, useState } from "react";
import { getConversation, markRead, readCursor, useSession } from "@/data";
import { useKeptUnread } from "../unread";
import { seenUntil } from "../unseen";
import { isInbound } from "./rows";

const lastIncomingIn = (log: HTMLElement | null) =>
  [...(log?.querySelectorAll(":scope > div > article:is([data-kind=incoming], [data-kind=thirdParty])") ?? [])].at(-1);

/**
 * Marks a conversation as read when its latest incoming message is on screen in a focused window. While that message is
 * new and off screen, returns a function that scrolls to it. `start` is the index of the first rendered row.
 */
export function useReadMarker(
  log: RefObject<HTMLElement | null>,
  conversation: Conversation,
  entries: TranscriptEntry[],
  start: number,
): (() => void) | undefined {
  const { conversation: id, assignee } = conversation;
  const isMine = useSession().agent === assignee;
  const incoming = entries.findLast(isInbound)?.seq ?? 0;
  const email = entries.findLast(({ content }) => content.kind === "email")?.seq;
  // A merge brings in the messages of another conversation.
  const seq = Math.max(incoming, entries.findLast(({ content }) => content.kind === "merged")?.seq ?? 0);
  const [openedAt] = useState(conversation.last_seq);
  const [shown, setShown] = useState(0);
  const [hidden, setHidden] = useState(0);

  // biome-ignore lint/correctness/useExhaustiveDependencies: earlier rows can include the message, and an email entry replaces its element.
  useEffect(() => {
    const message = lastIncomingIn(log.current);
    if (!message) return;
    const observer = new IntersectionObserver((changes) =>
      changes.some(({ isIntersecting }) => isIntersecting) ? setShown(incoming) : setHidden(incoming),
    );
    observer.observe(message);
    return () => observer.disconnect();
  }, [log, incoming, email, start]);

  useEffect(() => {
    seenUntil.set(id, Math.max(openedAt, shown));
    return () => void seenUntil.delete(id);
  }, [id, openedAt, shown]);

  const isShown = shown >= incoming;
  useEffect(() => () => useKeptUnread.setState({ [id]: undefined }), [id]);
  // A conversation that was marked as unread needs a receipt on opening, even if it has nothing new.
  const isOpening = useRef(true);
  const hasSummary = conversation.unread != null;
  const mark = useEffectEvent(() => {
    const last = entries.at(-1)?.seq;
    if (!document.hasFocus() || !last || incoming <= (useKeptUnread.getState()[id] ?? -1)) return;
    // The receipt includes the events after the message, which the Unread filter cannot tell from messages.
    if (seq > readCursor(getConversation(id)) || (isOpening.current && conversation.unread)) markRead(id, last);
    isOpening.current &&= !hasSummary;
    useKeptUnread.setState({ [id]: undefined });
  });
  const isLoaded = entries.length > 0;
  // biome-ignore lint/correctness/useExhaustiveDependencies: a mark that was refused can succeed after an assignment.
  useEffect(() => {
    if (!isShown) return;
    const onFocus = () => mark();
    onFocus();
    addEventListener("focus", onFocus);
    return () => removeEventListener("focus", onFocus);
  }, [id, seq, isShown, isLoaded, hasSummary, assignee]);

  const isNew = incoming > openedAt || (isMine && incoming > readCursor(conversation));
  if (isShown || hidden !== incoming || !isNew) return undefined;
  return () => lastIncomingIn(log.current)?.scrollIntoView({ block: "nearest" });
}
