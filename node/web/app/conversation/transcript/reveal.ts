import { createContext } from "react";
import type { Row } from "./types";

/** Scrolls the transcript to a message. */
export const RevealMessage = createContext<((row: Row) => void) | undefined>(undefined);
