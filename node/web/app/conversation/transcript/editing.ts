import type { TranscriptEntry } from "@kaiwa/sdk";
import { type ComponentType, createContext } from "react";
import type { Tone } from "./rows";

export interface MessageEditorProps {
  entry: TranscriptEntry;
  tone: Tone;
  onClose: () => void;
}

/** The editor that takes a message's place while its author edits it. Only a screen that provides one offers Edit. */
export const MessageEditorSlot = createContext<ComponentType<MessageEditorProps> | undefined>(undefined);
