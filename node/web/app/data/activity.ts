// Typing indicators and collision detection. Both expire, because the frame that ends them can be lost.
//
// A user who is alone in a conversation announces only that they open it or start writing. A colleague who opens it later
// does the same, and gets an answer. Other changes are sent only to such colleagues, and repetitions also while writing.

import type { FrameOf, Party } from "@kaiwa/sdk";
import { useEffect } from "react";
import { createStore, type ExtractState, useStore } from "zustand";
import { useShallow } from "zustand/react/shallow";
import { getConnection, onFrame } from "./connection";
import { partyKey } from "./conversations";
import { useTranscripts } from "./transcripts";
import { getSession } from "./user";

const TYPING_TTL_MS = 6000;
const TYPING_REPEAT_MS = 3000;
const VIEWING_TTL_MS = 25_000;
const VIEWING_REPEAT_MS = 10_000;

export type Viewer = Pick<FrameOf<"viewing">, "agent" | "activity">;
export type ViewerActivity = Viewer["activity"];

/** Creates a store of values per conversation and person that are removed after `ttlMs`. */
function expiringStore<Value>(ttlMs: number) {
  const store = createStore<Record<string, { conversation: string; value: Value; timer: number }>>(() => ({}));
  /** Sets or removes a value, and returns whether there was one. */
  function set(conversation: string, person: string, value?: Value): boolean {
    const key = `${conversation} ${person}`;
    const next = { ...store.getState() };
    const old = next[key];
    clearTimeout(old?.timer);
    if (value) next[key] = { conversation, value, timer: window.setTimeout(() => set(conversation, person), ttlMs) };
    else delete next[key];
    if (value || old) store.setState(next, true);
    return old !== undefined;
  }
  const valuesIn = (id: string) => (all: ExtractState<typeof store>) =>
    Object.values(all).flatMap(({ conversation, value }) => (conversation === id ? [value] : []));
  return { store, set, valuesIn };
}

const typists = expiringStore<Party>(TYPING_TTL_MS);
const viewers = expiringStore<Viewer>(VIEWING_TTL_MS);
/** The conversations in which a colleague may still remember the user's last announcement. */
const announced = expiringStore<true>(VIEWING_TTL_MS);
const ownActivity = new Map<string, ViewerActivity>();
let ownTyping: { conversation: string; sentAt: number } | undefined;

/** Returns the other people who are typing in a followed conversation. */
export function useTyping(conversation: string): Party[] {
  return useStore(typists.store, useShallow(typists.valuesIn(conversation)));
}

/** Shows or hides the user's typing indicator, which the customer sees. It is cheap to call on every keystroke. */
export function setTyping(conversation: string, typing: boolean): void {
  const { isLoaded, error } = getConnection().transcripts.get(conversation);
  // The server would refuse the frame.
  if (!isLoaded || error) return;
  const sentAt = ownTyping?.conversation === conversation ? ownTyping.sentAt : undefined;
  if (sentAt === undefined ? !typing : typing && performance.now() - sentAt < TYPING_REPEAT_MS) return;
  ownTyping = typing ? { conversation, sentAt: performance.now() } : undefined;
  getConnection().send({ type: "typing", conversation, typing });
}

function announce(conversation: string): void {
  if (!getConnection().transcripts.get(conversation).isFollowed) return;
  const activity = ownActivity.get(conversation);
  announced.set(conversation, "", activity && true);
  getConnection().send({ type: "viewing", conversation, activity: activity ?? "left" });
}

const hasViewers = (conversation: string) => viewers.valuesIn(conversation)(viewers.store.getState()).length > 0;

/**
 * Returns the colleagues who have a followed conversation open. With `activity`, they also see the user. Only one
 * component per conversation should pass it.
 */
export function useViewers(conversation: string, activity?: ViewerActivity): Viewer[] {
  const isFollowed = useTranscripts((all) => Boolean(all[conversation]?.isFollowed));
  const shown = isFollowed ? activity : undefined;
  const isShown = shown !== undefined;
  useEffect(() => {
    if (!shown) return;
    const isOpening = !ownActivity.has(conversation);
    ownActivity.set(conversation, shown);
    // When writing starts, colleagues find each other even if an earlier frame was lost.
    if (isOpening || shown !== "viewing" || hasViewers(conversation)) announce(conversation);
  }, [conversation, shown]);
  useEffect(() => {
    if (!isShown) return;
    const announceIfVisible = () => document.hidden || announce(conversation);
    // Two people who write must find each other again after frames were lost for so long that both forgot.
    const mustRepeat = () => hasViewers(conversation) || ownActivity.get(conversation) !== "viewing";
    const timer = setInterval(() => mustRepeat() && announceIfVisible(), VIEWING_REPEAT_MS);
    document.addEventListener("visibilitychange", announceIfVisible);
    return () => {
      clearInterval(timer);
      document.removeEventListener("visibilitychange", announceIfVisible);
      ownActivity.delete(conversation);
      if (hasViewers(conversation)) announce(conversation);
    };
  }, [conversation, isShown]);
  return useStore(viewers.store, useShallow(viewers.valuesIn(conversation)));
}

onFrame((frame) => {
  if (frame.type === "typing") {
    typists.set(frame.conversation, partyKey(frame.who), frame.typing ? frame.who : undefined);
  } else if (frame.type === "entry" && frame.content.kind === "message" && frame.content.author) {
    typists.set(frame.conversation, partyKey(frame.content.author));
  } else if (frame.type === "viewing" && frame.agent !== getSession().agent) {
    const { conversation, agent, activity } = frame;
    const wasKnown = viewers.set(conversation, agent, activity === "left" ? undefined : { agent, activity });
    if (activity === "left") return;
    // The colleague has not heard from the user yet, or has not heard that they left.
    const needsAnswer = ownActivity.has(conversation) ? !wasKnown && !document.hidden : announced.set(conversation, "");
    if (needsAnswer) announce(conversation);
  }
});
