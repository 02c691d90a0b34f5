import { useSyncExternalStore } from "react";
import { storageKey } from "@/data";
import { splitList } from "../filters/filter";

const RECENT_MAX = 20;

const recentIds = () => localStorage.getItem(storageKey("recent")) ?? "";

/** Puts a conversation at the top of Recently viewed. */
export function rememberViewed(conversation: string): void {
  try {
    const ids = splitList(`${conversation},${recentIds()}`).slice(0, RECENT_MAX);
    localStorage.setItem(storageKey("recent"), ids.join(","));
  } catch (error) {
    // A full storage must not keep the conversation from opening.
    console.warn(error);
  }
}

// The view has no count, and opening it renders the inbox anyway.
const subscribe = () => () => {};

/** Returns the IDs of the conversations that the user last opened in this browser, latest first, separated by commas. */
export const useRecentIds = () => useSyncExternalStore(subscribe, recentIds);
