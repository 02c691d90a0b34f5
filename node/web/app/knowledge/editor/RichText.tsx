import { Placeholder } from "@tiptap/extensions";
import { EditorContent, useEditor } from "@tiptap/react";
import { useEffect, useLayoutEffect, useRef, useState } from "react";
import { toEditorHtml } from "@/conversation/drafts/html";
import { ApiError, errorMessage } from "@/data";
import { t } from "@/i18n";
import { toast } from "@/ui";
import { uploadImage } from "../images";
import prose from "../Prose.module.css";
import styles from "./Editor.module.css";
import { EditorToolbar } from "./EditorToolbar";
import { extensions } from "./schema";
import { toMarkdown } from "./toMarkdown";

const EXTENSIONS = [...extensions, Placeholder.configure({ placeholder: () => t("knowledge.text.placeholder") })];

interface RichTextProps {
  /** Markdown. */
  value: string;
  language: string;
  isReadOnly: boolean;
  onChange: (value: string) => void;
  onUploading: (change: 1 | -1) => void;
}

/** Edits one translation's text, either formatted or as Markdown. */
export function RichText({ value, language, isReadOnly, onChange, onUploading }: RichTextProps) {
  const [isSource, setSource] = useState(false);
  const [content] = useState(() => toEditorHtml(value));
  const shown = useRef(value);

  function addImages(list: FileList | null | undefined): boolean {
    const files = [...(list ?? [])];
    if (files.length) void upload(files);
    return files.length > 0;
  }

  async function upload(files: File[]) {
    onUploading(1);
    for (const file of files) {
      try {
        const attrs = { src: await uploadImage(file), alt: file.name.replace(/\.\w+$/, "").replace(/[-_]+/g, " ") };
        editor.chain().focus().insertContent({ type: "image", attrs }).run();
      } catch (error) {
        const description = error instanceof ApiError ? errorMessage(error) : undefined;
        toast.error(t("knowledge.image.failed", { name: file.name }), { description });
      }
    }
    onUploading(-1);
  }

  const editor = useEditor({
    extensions: EXTENSIONS,
    content,
    injectCSS: false,
    editorProps: {
      attributes: {
        role: "textbox",
        "aria-multiline": "true",
        "aria-label": t("schema.text"),
        lang: language,
        dir: "auto",
        class: `${prose.prose} ${styles.text}`,
      },
      // Word processors put a picture of the copied text on the clipboard too.
      handlePaste: (_, { clipboardData }): boolean =>
        !(clipboardData?.getData("text/html") && clipboardData.getData("text/plain")) &&
        addImages(clipboardData?.files),
      handleDrop(view, event): boolean {
        if (view.dragging || !event.dataTransfer?.files.length) return false;
        const target = view.posAtCoords({ left: event.clientX, top: event.clientY });
        if (target) editor.commands.setTextSelection(target.pos);
        return addImages(event.dataTransfer.files);
      },
    },
    onUpdate({ editor, transaction }) {
      // Merely focusing the editor can append an empty paragraph, which must not start a draft.
      if (!transaction.docChanged) return;
      shown.current = toMarkdown(editor.state.doc);
      onChange(shown.current);
    },
  });

  useEffect(() => editor.setEditable(!isReadOnly, false), [editor, isReadOnly]);
  useLayoutEffect(() => {
    if (isSource || value === shown.current) return;
    shown.current = value;
    editor.commands.setContent(toEditorHtml(value), { emitUpdate: false });
  }, [editor, value, isSource]);

  return (
    <>
      <div inert={isReadOnly} className={styles.tools}>
        <EditorToolbar editor={editor} isSource={isSource} onSource={setSource} onImages={addImages} />
      </div>
      <EditorContent editor={editor} hidden={isSource} />
      {isSource && (
        <textarea
          aria-label={t("knowledge.format.source")}
          lang={language}
          className={styles.source}
          readOnly={isReadOnly}
          value={value}
          onChange={({ target }) => onChange(target.value)}
        />
      )}
    </>
  );
}
