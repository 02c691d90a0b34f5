import type { Conversation } from "@kaiwa/sdk";
import { Placeholder } from "@tiptap/extensions";
import { EditorContent, type UseEditorOptions, useEditor } from "@tiptap/react";
import { Lock, SendHorizontal } from "lucide-react";
import { type RefObject, useEffect, useLayoutEffect, useMemo, useRef } from "react";
import { useChannelAccounts } from "@/conversation/queries";
import prose from "@/conversation/transcript/Markdown.module.css";
import { setTyping } from "@/data";
import { t } from "@/i18n";
import { Button, Kbd, useMediaQuery } from "@/ui";
import styles from "./Composer.module.css";
import { plainText } from "./document";
import { getDrafts, hasContent, type Mode, updateDraft, useDrafts } from "./drafts";
import { formatting, mention } from "./extensions";
import { stageFiles } from "./files";
import { useFocusRequest } from "./focus";
import { useUploadingDraft } from "./pending";
import { SmsCount } from "./SmsCount";
import { sendDraft } from "./send";
import { serialize } from "./serialize";
import { Tools } from "./Tools";
import { Tray } from "./Tray";
import { useSuggestions } from "./useSuggestions";

interface DraftEditorProps {
  conversation: Conversation;
  mode: Mode;
  /** Keeps the draft editable, but prevents sending it. */
  isBlocked: boolean;
  /** Set it before a render to move the focus into the editor. */
  wantsFocus: RefObject<boolean>;
}

/** Edits and sends one draft. Give each conversation and mode its own instance, so that Undo cannot mix them. */
export function DraftEditor({ conversation, mode, isBlocked, wantsFocus }: DraftEditorProps) {
  const isFocusRequested = useFocusRequest((request) => request.conversation === conversation.conversation);
  const id = conversation.conversation;
  const draft = useDrafts(id)[mode] ?? {};
  const account = useChannelAccounts().data?.find(({ channel }) => channel === conversation.channel);
  const isEmail = conversation.channel === "email" || Boolean(account?.email && !conversation.live);
  // An on-screen keyboard has no Shift+Enter.
  const sendsOnEnter = !useMediaQuery("(pointer: coarse)") && !isEmail;
  const isUploading = Boolean(useUploadingDraft(id, mode));
  const shownDoc = useRef(draft.doc);
  const keyHandler = useRef<(event: KeyboardEvent) => boolean>(null);

  const options = useMemo<Pick<UseEditorOptions, "content" | "extensions" | "editorProps">>(
    () => ({
      content: shownDoc.current,
      extensions: [
        formatting,
        Placeholder.configure({ placeholder: t(`composer.placeholder.${mode}`) }),
        ...(mode === "note" ? [mention] : []),
      ],
      editorProps: {
        attributes: {
          role: "textbox",
          "aria-multiline": "true",
          "aria-label": t(`composer.mode.${mode}`),
          dir: "auto",
          class: `${prose.prose} ${styles.input}`,
        },
        handleKeyDown: (_, event) => keyHandler.current?.(event),
        handleTextInput: (view, from, to, text) => {
          // The input rules accept a closing delimiter after a space, and would remove the asterisks of `2 * 3 * 4`.
          const before = view.state.doc.resolve(from).nodeBefore?.text ?? "";
          if (view.composing || !/\s[*_~]+$/.test(before + text)) return false;
          view.dispatch(view.state.tr.insertText(text, from, to).scrollIntoView());
          return true;
        },
        handlePaste: (_, { clipboardData }) => {
          // Office applications put a picture of the copied text next to the text itself.
          if (
            !clipboardData?.files.length ||
            (clipboardData.types.includes("text/html") && clipboardData.getData("text/plain"))
          )
            return false;
          stageFiles(id, mode, [...clipboardData.files]);
          return true;
        },
      },
    }),
    [id, mode],
  );
  const editor = useEditor({
    ...options,
    injectCSS: false,
    // Pasted text, such as a password or a log line, must keep its asterisks and underscores.
    enablePasteRules: false,
    onUpdate: ({ editor }) => {
      const doc = editor.getJSON();
      shownDoc.current = doc;
      updateDraft(id, mode, (current) => ({ ...current, doc }));
      if (mode === "reply" && !isBlocked && conversation.phase === "assigned") setTyping(id, !editor.isEmpty);
    },
  });
  const suggestions = useSuggestions(editor, conversation, mode);

  function send() {
    const current = getDrafts(id)[mode];
    if (isBlocked || isUploading || !current || !hasContent(current)) return;
    setTyping(id, false);
    sendDraft(id, mode, serialize(current));
    editor.view.focus();
  }

  useLayoutEffect(() => {
    keyHandler.current = (event) => {
      // Safari ends a composition before the Enter that confirms it, but still reports key code 229.
      if (event.isComposing || event.keyCode === 229) return false;
      if (suggestions.onKeyDown(event)) return true;
      if (event.key === "Escape") {
        editor.view.dom.blur();
        return true;
      }
      if (event.key !== "Enter" || event.shiftKey || event.altKey) return false;
      const isInBlock = editor.isActive("listItem") || editor.isActive("codeBlock");
      if (!event.ctrlKey && !event.metaKey && (!sendsOnEnter || isInBlock)) return false;
      send();
      return true;
    };
    if (editor.isDestroyed) return;
    // Sending, inserting an article and other tabs all change the draft from outside.
    if (draft.doc !== shownDoc.current) {
      shownDoc.current = draft.doc;
      editor.commands.setContent(draft.doc ?? "", { emitUpdate: false });
    }
    if (isFocusRequested) useFocusRequest.setState({ conversation: undefined });
    if (wantsFocus.current || isFocusRequested) {
      wantsFocus.current = false;
      editor.commands.focus("end");
      // The command waits for the next frame, and keys typed until then would run shortcuts.
      editor.view.focus();
    }
  });
  useEffect(() => () => setTyping(id, false), [id]);

  return (
    <>
      {suggestions.list}
      <EditorContent editor={editor} className={isEmail ? styles.email : undefined} />
      <Tray conversationId={id} mode={mode} draft={draft} />
      {account?.sms && mode === "reply" && (
        <p className={styles.count}>
          <SmsCount text={plainText(draft.doc)} />
        </p>
      )}
      <div className={styles.footer}>
        <Tools editor={editor} conversation={conversation} mode={mode} hasCanned={suggestions.hasCanned} />
        <span className={styles.shortcut}>
          <Kbd shortcut={sendsOnEnter ? "enter" : "mod+enter"} />
        </span>
        <Button
          size="sm"
          variant={mode === "reply" ? "primary" : "note"}
          icon={mode === "reply" ? SendHorizontal : Lock}
          isDisabled={isBlocked || !hasContent(draft)}
          isPending={isUploading}
          onPress={send}
        >
          {t(`composer.send.${mode}`)}
        </Button>
      </div>
    </>
  );
}
