import { create } from "zustand";

/** The conversation whose editor takes the focus as soon as it is shown. */
export const useFocusRequest = create<{ conversation?: string }>(() => ({}));

/** Focuses the editor of a conversation that is being opened, so that typing does not trigger shortcuts. */
export function focusComposer(conversation: string): void {
  useFocusRequest.setState({ conversation });
}
