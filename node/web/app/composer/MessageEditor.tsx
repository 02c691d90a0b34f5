import type { Schemas } from "@kaiwa/sdk";
import { EditorContent, useEditor, useEditorState } from "@tiptap/react";
import { useLayoutEffect, useRef, useState } from "react";
import { useSubmission } from "@/conversation/dialogs/useSubmission";
import { mentionedAgents, paragraphs } from "@/conversation/drafts/document";
import { formatting, mention } from "@/conversation/drafts/extensions";
import { toReply } from "@/conversation/drafts/html";
import { attempt } from "@/conversation/operations";
import type { MessageEditorProps } from "@/conversation/transcript/editing";
import prose from "@/conversation/transcript/Markdown.module.css";
import { api, errorMessage, refresh, unwrap } from "@/data";
import { parseBody } from "@/data/body";
import { t } from "@/i18n";
import { usePreferences } from "@/navigation/preferences";
import { Banner, Button, toast, useMediaQuery } from "@/ui";
import styles from "./MessageEditor.module.css";
import { serializeDocument } from "./serialize";
import { isComposing } from "./useDraftEditor";
import { useSuggestions } from "./useSuggestions";

/** Edits a stored message or note in its place in the transcript. Enter saves, and Escape cancels. */
export function MessageEditor({ entry: { conversation, seq, content }, tone, onClose }: MessageEditorProps) {
  const form = useRef<HTMLFormElement>(null);
  const keyHandler = useRef(onKeyDown);
  const prefersEnter = usePreferences((state) => state.sendsOnEnter);
  // An on-screen keyboard has no Shift+Enter.
  const savesOnEnter = !useMediaQuery("(pointer: coarse)") && prefersEnter;
  const [options] = useState(() => {
    const { text, isMarkdown } = parseBody("body" in content ? content.body : { text: "" });
    const attributes = {
      role: "textbox",
      "aria-multiline": "true",
      "aria-label": t("conversation.revise.editing", { tone }),
      dir: "auto",
      class: `${prose.prose} ${styles.input}`,
    };
    return {
      // Earlier mentions are plain text here, so only those that the edit adds notify anyone.
      content: { type: "doc", content: isMarkdown ? toReply(text) : paragraphs(text) },
      extensions: [formatting, mention],
      editorProps: {
        attributes,
        handleKeyDown: (_: unknown, event: KeyboardEvent) => !isComposing(event) && keyHandler.current(event),
      },
    };
  });
  const editor = useEditor({ ...options, injectCSS: false, enablePasteRules: false, autofocus: "end" });
  const [original] = useState(editor.state.doc);
  const isEmpty = useEditorState({ editor, selector: () => !editor.getText().trim() });
  const suggestions = useSuggestions(editor, undefined, undefined, content.kind === "note" ? "note" : "whisper");

  function close() {
    const message = form.current?.closest("article");
    onClose();
    requestAnimationFrame(() => message?.querySelector<HTMLElement>("button[aria-haspopup]")?.focus());
  }
  async function revise(body: Schemas["EditEntryRequest"]) {
    const params = { path: { conversation, seq } };
    await unwrap(api.PATCH("/v1/conversations/{conversation}/entries/{seq}", { params, body }));
    refresh({ queryKey: ["entries", conversation] });
  }
  const save = useSubmission(async () => {
    if (editor.state.doc.eq(original) || !("body" in content)) return;
    const previous = content.body;
    const doc = editor.getJSON();
    await revise({ body: serializeDocument(doc), mentions: mentionedAgents(doc) });
    toast(t("conversation.revise.saved", { tone }), { undo: () => attempt(() => revise({ body: previous })) });
  }, close);
  const submit = () => isEmpty || save.isPending || save.mutate();

  function onKeyDown(event: KeyboardEvent): boolean {
    if (suggestions.onKeyDown(event)) return true;
    if (event.key === "Escape") {
      close();
      return true;
    }
    if (event.key !== "Enter" || event.shiftKey || event.altKey) return false;
    const isInBlock = editor.isActive("listItem") || editor.isActive("codeBlock");
    if (!event.ctrlKey && !event.metaKey && (!savesOnEnter || isInBlock)) return false;
    submit();
    return true;
  }
  useLayoutEffect(() => {
    keyHandler.current = onKeyDown;
  });
  useLayoutEffect(() => void form.current?.scrollIntoView({ block: "nearest" }), []);

  return (
    <form
      ref={form}
      className={styles.editor}
      onSubmit={(event) => {
        event.preventDefault();
        submit();
      }}
    >
      <EditorContent editor={editor} />
      {suggestions.list}
      {save.error && <Banner tone="danger">{errorMessage(save.error)}</Banner>}
      <div className={styles.footer}>
        <small>{tone === "outgoing" && t("conversation.revise.editHint")}</small>
        <Button size="sm" variant="ghost" onPress={close}>
          {t("common.cancel")}
        </Button>
        <Button size="sm" variant="primary" type="submit" isDisabled={isEmpty} isPending={save.isPending}>
          {t("common.save")}
        </Button>
      </div>
    </form>
  );
}
