import { Placeholder } from "@tiptap/extensions";
import type { EditorView } from "@tiptap/pm/view";
import { type Editor, type UseEditorOptions, useEditor } from "@tiptap/react";
import { type RefObject, useLayoutEffect, useMemo, useRef } from "react";
import { type Mode, updateDraft, useDrafts } from "@/conversation/drafts/drafts";
import { formatting, mention } from "@/conversation/drafts/extensions";
import { useFocusRequest } from "@/conversation/drafts/focus";
import prose from "@/conversation/transcript/Markdown.module.css";
import { t } from "@/i18n";
import styles from "./Composer.module.css";
import { stagedImage } from "./images";

interface Options {
  /** The conversation's ID, or the ID of a draft that has no conversation yet. */
  id: string;
  mode: Mode;
  label?: string;
  placeholder?: string;
  /** Set it before a render to move the focus into the editor. */
  wantsFocus?: RefObject<boolean>;
  /** Returns whether it handled the key. Not called during IME input. */
  onKeyDown: (event: KeyboardEvent) => boolean;
  onPasteFiles: (files: File[]) => void;
  onEdit?: (editor: Editor) => void;
}

/** Safari ends a composition before the Enter that confirms it, but still reports key code 229. */
export const isComposing = (event: KeyboardEvent) => event.isComposing || event.keyCode === 229;

/** The input rules accept a closing delimiter after a space, and would remove the asterisks of `2 * 3 * 4`. */
export function keepLiteralDelimiters(view: EditorView, from: number, to: number, text: string): boolean {
  const before = view.state.doc.resolve(from).nodeBefore?.text ?? "";
  if (view.composing || !/\s[*_~]+$/.test(before + text)) return false;
  view.dispatch(view.state.tr.insertText(text, from, to).scrollIntoView());
  return true;
}

/** Returns the files to attach for a paste. Office applications put a picture of copied text next to the text itself. */
export function pastedFiles({ clipboardData: data }: ClipboardEvent): File[] {
  return !data || (data.types.includes("text/html") && data.getData("text/plain")) ? [] : [...data.files];
}

/** Returns an editor for the text of one draft. Give each draft its own instance, so that Undo cannot mix them. */
export function useDraftEditor({
  id,
  mode,
  label = t(`composer.mode.${mode}`),
  placeholder = t(`composer.placeholder.${mode}`),
  wantsFocus,
  ...callbacks
}: Options): Editor {
  const isFocusRequested = useFocusRequest((request) => request.conversation === id);
  const storedDoc = useDrafts(id)[mode]?.doc;
  const shownDoc = useRef(storedDoc);
  const latest = useRef(callbacks);

  const options = useMemo<Pick<UseEditorOptions, "content" | "extensions" | "editorProps">>(
    () => ({
      content: shownDoc.current,
      extensions: [formatting, Placeholder.configure({ placeholder }), mode === "note" ? mention : stagedImage],
      editorProps: {
        attributes: {
          role: "textbox",
          "aria-multiline": "true",
          "aria-label": label,
          dir: "auto",
          class: `${prose.prose} ${styles.input}`,
        },
        handleKeyDown: (_, event) => !isComposing(event) && latest.current.onKeyDown(event),
        handleTextInput: keepLiteralDelimiters,
        handlePaste: (_, event) => {
          const files = pastedFiles(event);
          if (files.length) latest.current.onPasteFiles(files);
          return files.length > 0;
        },
      },
    }),
    [mode, label, placeholder],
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
      latest.current.onEdit?.(editor);
    },
  });

  useLayoutEffect(() => {
    latest.current = callbacks;
    if (editor.isDestroyed) return;
    // Sending, inserting an article and other tabs all change the draft from outside.
    if (storedDoc !== shownDoc.current) {
      shownDoc.current = storedDoc;
      editor.commands.setContent(storedDoc ?? "", { emitUpdate: false });
    }
    if (isFocusRequested) useFocusRequest.setState({ conversation: undefined });
    if (wantsFocus?.current || isFocusRequested) {
      if (wantsFocus) wantsFocus.current = false;
      editor.commands.focus("end");
      // The command waits for the next frame, and keys typed until then would run shortcuts.
      editor.view.focus();
    }
  });
  return editor;
}
