import { type Editor, EditorContent, useEditor } from "@tiptap/react";
import clsx from "clsx";
import { ImagePlus, Paperclip, Plus } from "lucide-react";
import { type DragEvent, useEffect, useEffectEvent, useId, useLayoutEffect, useRef, useState } from "react";
import { FileTrigger } from "react-aria-components";
import { formatting } from "@/conversation/drafts/extensions";
import { cannedAttachment, isSendable } from "@/conversation/drafts/files";
import { IMAGE_TYPES } from "@/conversation/transcript/Attachment";
import prose from "@/conversation/transcript/Markdown.module.css";
import { errorMessage } from "@/data";
import { t } from "@/i18n";
import { Button, IconButton, toast } from "@/ui";
import field from "@/ui/Field.module.css";
import composer from "../Composer.module.css";
import { EmojiButton } from "../EmojiButton";
import { Formatting, LinkShortcut } from "../Formatting";
import { stagedImage } from "../images";
import { FileChip } from "../Tray";
import { keepLiteralDelimiters, pastedFiles } from "../useDraftEditor";
import styles from "./Canned.module.css";
import { type CannedResponse, contentOf, isEmbedded, responseOf } from "./content";
import { uploadCannedFile } from "./queries";

const VARIABLES = ["customer_first_name", "customer", "agent"] as const;
/** The server's limit. */
const FILES_MAX = 10;
const EXTENSIONS = [formatting, stagedImage];

interface CannedEditorProps {
  value: CannedResponse;
  /** Receives the fields that have changed. One that is `undefined` was removed. */
  onChange: (changes: Partial<CannedResponse>) => void;
  /** Called when the first upload starts and when the last one ends. */
  onUploading?: (isUploading: boolean) => void;
  /** Files to attach when the editor appears. */
  loadFiles?: () => Promise<File[]>;
  errorMessage?: string;
  isReadOnly?: boolean;
}

const documentOf = (value: CannedResponse) => ({
  type: "doc",
  content: contentOf(value, undefined, { hasImages: true }),
});

/** Edits the text and the files of a canned response with the composer's editor. */
export function CannedEditor({
  value,
  onChange,
  onUploading,
  loadFiles,
  errorMessage: error,
  isReadOnly,
}: CannedEditorProps) {
  const id = useId();
  const { files = [] } = value;
  const [uploads, setUploads] = useState(0);
  // An upload ends several renders after it began.
  const latest = useRef({ files, onChange });
  const shown = useRef(value);
  const [content] = useState(() => documentOf(value));

  function setFiles(next: typeof files) {
    latest.current.files = next;
    latest.current.onChange({ files: next.length ? next : undefined });
  }
  /** With `embeds`, images go into the text. */
  async function attach(chosen: File[] | Promise<File[]>, { embeds = false } = {}) {
    setUploads((count) => count + 1);
    try {
      for (const file of (await chosen).filter((one) => isSendable(one))) {
        if (latest.current.files.length >= FILES_MAX)
          return void toast.error(t("canned.tooManyFiles", { max: FILES_MAX }));
        const added = await uploadCannedFile(file);
        if (embeds && IMAGE_TYPES.includes(file.type)) {
          if (!editor.isDestroyed) editor.commands.insertContent({ type: "image", attrs: cannedAttachment(added, "") });
          continue;
        }
        const others = latest.current.files.filter(
          ({ sha256, name }) => sha256 !== added.sha256 || name !== added.name,
        );
        setFiles([...others, added]);
      }
    } catch (failure) {
      toast.error(t("canned.notAttached"), { description: errorMessage(failure) });
    } finally {
      setUploads((count) => count - 1);
    }
  }
  function onDrag(event: DragEvent) {
    if (isReadOnly || !event.dataTransfer.types.includes("Files") || editor.view.dragging) return;
    event.preventDefault();
    event.stopPropagation();
    if (event.type === "drop") void attach([...event.dataTransfer.files], { embeds: true });
  }

  const editor: Editor = useEditor({
    content,
    extensions: EXTENSIONS,
    editable: !isReadOnly,
    injectCSS: false,
    enablePasteRules: false,
    editorProps: {
      attributes: {
        role: "textbox",
        "aria-multiline": "true",
        "aria-readonly": String(Boolean(isReadOnly)),
        "aria-invalid": String(Boolean(error)),
        "aria-labelledby": `${id}-label`,
        "aria-describedby": `${id}-error`,
        dir: "auto",
        class: clsx(prose.prose, composer.input, styles.input),
      },
      handleTextInput: keepLiteralDelimiters,
      handlePaste(_, event) {
        const pasted = pastedFiles(event);
        if (pasted.length) void attach(pasted, { embeds: true });
        return pasted.length > 0;
      },
    },
    onUpdate({ editor }) {
      const { images, ...written } = responseOf(editor.getJSON());
      const before = latest.current.files;
      const all = [...before.filter((file) => !isEmbedded(file, shown.current)), ...images];
      shown.current = written;
      // Typing must not reorder the files, or an edit that is undone would still be a change.
      const isSame =
        all.length === before.length && all.every((file) => before.some(({ sha256 }) => sha256 === file.sha256));
      if (!isSame) latest.current.files = all;
      latest.current.onChange(isSame ? written : { ...written, files: all.length ? all : undefined });
    },
  });

  useLayoutEffect(() => {
    latest.current = { files, onChange };
    // Discarding the edits and reverting to a version change the value from outside.
    if (editor.isDestroyed || (value.text === shown.current.text && !value.markdown === !shown.current.markdown))
      return;
    shown.current = value;
    editor.commands.setContent(documentOf(value), { emitUpdate: false });
  });
  const attachInitial = useEffectEvent(() => loadFiles && attach(loadFiles()));
  useEffect(() => void attachInitial(), []);
  const isUploading = uploads > 0;
  useEffect(() => {
    onUploading?.(isUploading);
    return () => onUploading?.(false);
  }, [onUploading, isUploading]);

  return (
    <div className={field.field} data-invalid={error ? true : undefined}>
      <span id={`${id}-label`} className={field.label}>
        {t("canned.message")}
      </span>
      {/* biome-ignore lint/a11y/noStaticElementInteractions: the button below also attaches files. */}
      <div className={styles.box} data-takes-files onDragOver={onDrag} onDropCapture={onDrag}>
        <EditorContent editor={editor} />
        <div className={composer.tray}>
          {files
            .filter((file) => !isEmbedded(file, value))
            .map((file) => (
              <FileChip
                key={`${file.sha256} ${file.name}`}
                file={cannedAttachment(file, "")}
                onRemove={isReadOnly ? undefined : () => setFiles(files.filter((other) => other !== file))}
              />
            ))}
        </div>
        {!isReadOnly && (
          <div className={composer.footer}>
            <Formatting editor={editor} />
            <LinkShortcut editor={editor} />
            <FileTrigger allowsMultiple onSelect={(chosen) => attach([...(chosen ?? [])])}>
              <IconButton icon={Paperclip} size="sm" label={t("composer.attach")} isPending={isUploading} />
            </FileTrigger>
            <FileTrigger
              allowsMultiple
              acceptedFileTypes={IMAGE_TYPES}
              onSelect={(chosen) => attach([...(chosen ?? [])], { embeds: true })}
            >
              <IconButton icon={ImagePlus} size="sm" label={t("canned.insertImage")} />
            </FileTrigger>
            <EmojiButton editor={editor} />
            {VARIABLES.map((variable) => (
              <Button
                key={variable}
                size="sm"
                variant="ghost"
                icon={Plus}
                preventFocusOnPress
                onPress={() =>
                  editor
                    .chain()
                    .focus()
                    .insertContent({ type: "text", text: `{{ ${variable} }}` })
                    .run()
                }
              >
                {t(`canned.variable.${variable}`)}
              </Button>
            ))}
          </div>
        )}
      </div>
      {files.some((file) => isEmbedded(file, value)) && (
        <span className={field.description}>{t("canned.imageHint")}</span>
      )}
      <span id={`${id}-error`} className={field.error} hidden={!error}>
        {error}
      </span>
    </div>
  );
}
