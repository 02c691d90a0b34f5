import { createContext } from "react";
import { create } from "zustand";
import type { Row } from "./types";

/** Scrolls the transcript to a message. */
export const RevealMessage = createContext<((row: Row) => void) | undefined>(undefined);

/** The entry to which a conversation's transcript scrolls as soon as it has it. */
export const useWantedEntry = create<{ conversation?: string; seq?: number }>(() => ({}));

/** Returns the permanent link to a message. */
export const linkTo = ({ number }: { number: number }, { seq }: { seq: number }) =>
  `${location.origin}/conversations/${number}#message-${seq}`;
