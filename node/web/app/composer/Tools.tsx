import type { Conversation } from "@kaiwa/sdk";
import { useMutation, useQuery } from "@tanstack/react-query";
import type { Editor } from "@tiptap/core";
import { AtSign, CaseSensitive, Languages, Paperclip, Sparkles, SquareSlash } from "lucide-react";
import { memo, useState } from "react";
import { FileTrigger } from "react-aria-components";
import { paragraphs, plainText } from "@/conversation/drafts/document";
import { appendToReply, getDrafts, type Mode, updateDraft } from "@/conversation/drafts/drafts";
import { stageFiles } from "@/conversation/drafts/files";
import { attempt } from "@/conversation/operations";
import { pathOf, translate, useForeignLanguage } from "@/conversation/queries";
import { api, keys, unwrap } from "@/data";
import { t } from "@/i18n";
import { IconButton, ToggleIconButton, toast } from "@/ui";
import { EmojiButton } from "./EmojiButton";
import { Formatting, LinkShortcut } from "./Formatting";

async function suggestReply(conversation: Conversation): Promise<void> {
  const { text, model, sources, error } = await unwrap(
    api.GET("/v1/conversations/{conversation}/suggestion", { params: pathOf(conversation) }),
  );
  if (!text) return toast(t("composer.suggest.none"), { description: error ?? undefined });
  const { toReply } = await import("@/conversation/drafts/html");
  appendToReply(conversation.conversation, toReply(text));
  const message = model ? t("composer.suggest.model", { model }) : t("composer.suggest.article");
  toast(message, { description: error ?? sources.map(({ title }) => title).join(" · ") });
}

async function translateReply(conversation: string, language: string): Promise<void> {
  const current = () => plainText(getDrafts(conversation).reply?.doc);
  const original = current();
  if (!original) return;
  const doc = { type: "doc", content: paragraphs((await translate(original, language)).text) };
  if (current() !== original) return toast(t("composer.translate.changed"));
  updateDraft(conversation, "reply", (draft) => ({ ...draft, doc, verbatim: { text: plainText(doc), original } }));
}

function Assistant({ conversation, editor }: { conversation: Conversation; editor: Editor }) {
  const language = useForeignLanguage(conversation);
  const articles = useQuery({
    queryKey: [...keys.settings, "first-article"],
    queryFn: () =>
      unwrap(api.GET("/v1/resources/{kind}", { params: { path: { kind: "article" }, query: { limit: 1 } } })),
    staleTime: 300_000,
  });
  const options = { mutationFn: attempt, onMutate: () => editor.commands.focus() };
  const suggestion = useMutation(options);
  const translation = useMutation(options);
  return (
    <>
      {Boolean(articles.data?.resources.length) && (
        <IconButton
          icon={Sparkles}
          size="sm"
          label={t("composer.suggest.label")}
          isPending={suggestion.isPending}
          onPress={() => suggestion.mutate(() => suggestReply(conversation))}
        />
      )}
      {language && (
        <IconButton
          icon={Languages}
          size="sm"
          label={t("composer.translate.label")}
          isPending={translation.isPending}
          onPress={() => translation.mutate(() => translateReply(conversation.conversation, language))}
        />
      )}
    </>
  );
}

/** The buttons below the editor. They do not render again while the user types. */
export const Tools = memo(function Tools({
  id,
  isEmail,
  editor,
  conversation,
  mode,
  hasCanned,
}: {
  /** The ID of the draft. */
  id: string;
  isEmail?: boolean;
  editor: Editor;
  conversation?: Conversation;
  mode: Mode;
  hasCanned: boolean;
}) {
  const [showsFormatting, setShowsFormatting] = useState(false);
  function typeTrigger(character: string) {
    const needsSpace = /\S$/.test(editor.state.selection.$from.nodeBefore?.text ?? "");
    editor
      .chain()
      .focus()
      .insertContent({ type: "text", text: needsSpace ? ` ${character}` : character })
      .run();
  }
  return (
    <>
      <LinkShortcut editor={editor} />
      {showsFormatting && <Formatting editor={editor} />}
      <ToggleIconButton
        icon={CaseSensitive}
        size="sm"
        preventFocusOnPress
        label={t("composer.formatting")}
        isSelected={showsFormatting}
        onChange={setShowsFormatting}
      />
      <FileTrigger
        allowsMultiple
        onSelect={(files) => {
          stageFiles(id, mode, [...(files ?? [])], { isEmail });
          editor.commands.focus();
        }}
      >
        <IconButton icon={Paperclip} size="sm" label={t("composer.attach")} />
      </FileTrigger>
      <EmojiButton editor={editor} />
      {hasCanned && (
        <IconButton
          icon={SquareSlash}
          size="sm"
          label={t("composer.canned")}
          shortcut="/"
          onPress={() => typeTrigger("/")}
        />
      )}
      {mode === "note" && (
        <IconButton
          icon={AtSign}
          size="sm"
          label={t("composer.mention")}
          shortcut="@"
          onPress={() => typeTrigger("@")}
        />
      )}
      {mode === "reply" && conversation && <Assistant conversation={conversation} editor={editor} />}
    </>
  );
});
