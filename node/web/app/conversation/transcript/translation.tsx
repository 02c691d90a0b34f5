import type { Conversation, TranscriptEntry } from "@kaiwa/sdk";
import { Languages } from "lucide-react";
import { create } from "zustand";
import { nextStep, useCan, useResources, useSession } from "@/data";
import { parseBody } from "@/data/body";
import { t } from "@/i18n";
import { MenuItem, toast } from "@/ui";
import { useForeignLanguage } from "../queries";
import { authorOf } from "./rows";

/** Why a message is translated, if it is. A request always gets a visible result. */
export type TranslationMode = false | "automatic" | "requested";

/** What the user chose to translate in each conversation: all of it, or single entries by `seq`. */
const useChoices = create<Record<string, { all?: boolean; entries?: Record<number, boolean> }>>(() => ({}));

const modeOf = (choice: boolean | undefined, otherwise: TranslationMode): TranslationMode =>
  choice === undefined ? otherwise : choice && "requested";

/** Returns whether the latest messages of a conversation are translated. */
export function useConversationTranslation(conversation: Conversation): TranslationMode {
  const choice = useChoices((choices) => choices[conversation.conversation]?.all);
  return modeOf(choice, useForeignLanguage(conversation) ? "automatic" : false);
}

/** Returns whether an entry is translated. Notes and the user's own replies do not follow their conversation. */
export function useEntryTranslation(entry: TranscriptEntry, inherited: TranslationMode): TranslationMode {
  const choice = useChoices((choices) => choices[entry.conversation]?.entries?.[entry.seq]);
  const me = useSession().agent;
  const author = authorOf(entry);
  const isOwn = author && "agent" in author && author.agent === me;
  return modeOf(choice, entry.content.kind === "message" && !isOwn && inherited);
}

/** Returns the means to ask for a translation, if the user's role can. Without an assistant, they say who can set one up. */
export function useTranslator() {
  const isAllowed = useCan("conversations:handle", "conversations:write");
  const assistants = useResources("assistant").data;
  if (!isAllowed) return undefined;
  const obstacle =
    assistants && !assistants[0]?.resource.translation ? t("errors.no_translation", { next: nextStep() }) : undefined;
  return {
    obstacle,
    setConversation(conversation: string, all: boolean) {
      if (all && obstacle) toast(obstacle);
      else useChoices.setState({ [conversation]: { all } });
    },
    setEntry({ conversation, seq }: TranscriptEntry, isOn: boolean) {
      const before = useChoices.getState()[conversation];
      if (isOn && obstacle) toast(obstacle);
      else useChoices.setState({ [conversation]: { ...before, entries: { ...before?.entries, [seq]: isOn } } });
    },
  };
}

/** Returns the menu item that translates an entry's text, or hides its translation. */
export function useTranslateItem(entry: TranscriptEntry, mode: TranslationMode) {
  const translator = useTranslator();
  // A reply that was sent as a translation already shows what its author wrote.
  if (!translator || !("body" in entry.content) || parseBody(entry.content.body).original) return null;
  return (
    <MenuItem icon={Languages} description={translator.obstacle} onAction={() => translator.setEntry(entry, !mode)}>
      {t(mode ? "conversation.translation.hide" : "conversation.translation.show")}
    </MenuItem>
  );
}
