// The server decides which fields a resolution needs. When it refuses one, the user is asked in place and the
// action is repeated.

import type { Conversation, ConversationUpdate, Schemas } from "@kaiwa/sdk";
import { create } from "zustand";
import { updateConversation } from "@/data";

/** The custom fields and the disposition that a conversation lacks. */
export interface Missing {
  fields: string[];
  disposition: boolean;
}

export type RequiredValues = Pick<ConversationUpdate, "fields" | "disposition">;

export interface RequiredQuestion extends Missing {
  conversations: Conversation[];
  /** Called without values if the user cancels. */
  answer: (values?: RequiredValues) => void;
}

/** The questions that await an answer, oldest first. The shell shows the first. */
export const useRequiredQuestions = create<RequiredQuestion[]>(() => []);

/** Returns what an error says is missing, or `undefined` for any other error. */
export function missingIn(error: unknown): Missing | undefined {
  const { code, errors = [] } = (error ?? {}) as Partial<Schemas["Problem"]>;
  if (code !== "required_fields_missing") return undefined;
  const paths = errors.map(({ pointer }) => pointer.split("/"));
  return {
    fields: paths.flatMap(([, , name]) => name?.replaceAll("~1", "/").replaceAll("~0", "~") ?? []),
    disposition: paths.some(([, name]) => name === "disposition"),
  };
}

/** Asks the user for values. Resolves to `undefined` if they cancel. */
export function askRequired(conversations: Conversation[], missing: Missing): Promise<RequiredValues | undefined> {
  return new Promise((resolve) => {
    const question: RequiredQuestion = {
      ...missing,
      conversations,
      answer(values) {
        useRequiredQuestions.setState((all) => all.filter((one) => one !== question), true);
        resolve(values);
      },
    };
    useRequiredQuestions.setState((all) => [...all, question], true);
  });
}

/** Runs an action that may resolve a conversation. Throws the server's refusal if the user gives no values. */
export async function withRequired<T>(conversation: Conversation, action: () => Promise<T>): Promise<T> {
  try {
    return await action();
  } catch (error) {
    const missing = missingIn(error);
    const values = missing && (await askRequired([conversation], missing));
    if (!values) throw error;
    await updateConversation(conversation.conversation, values);
    return action();
  }
}
