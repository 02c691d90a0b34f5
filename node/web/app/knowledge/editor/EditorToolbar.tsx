import { keepPreviousData, useQuery } from "@tanstack/react-query";
import { type Editor, useEditorState } from "@tiptap/react";
import { FileCode, FileSymlink, Heading2, Heading3, ImagePlus, SquareCode, Table } from "lucide-react";
import { useState } from "react";
import { FileTrigger } from "react-aria-components";
import { Formatting } from "@/composer/Formatting";
import { FormDialog } from "@/conversation/dialogs/FormDialog";
import { localized } from "@/forms";
import { t } from "@/i18n";
import { Button, IconButton, Menu, MenuItem, MenuTrigger, Picker, TextField, ToggleIconButton } from "@/ui";
import { listArticles } from "../queries";
import styles from "./Editor.module.css";

const HEADINGS = [
  { level: 2, icon: Heading2 },
  { level: 3, icon: Heading3 },
] as const;
const TABLE_COMMANDS = ["addRowAfter", "addColumnAfter", "deleteRow", "deleteColumn", "deleteTable"] as const;
const TOOL = { size: "sm", preventFocusOnPress: true } as const;

function ArticleLink({ editor }: { editor: Editor }) {
  const [isOpen, setOpen] = useState(false);
  const [q, setSearch] = useState("");
  const { data } = useQuery({
    queryKey: ["article-links", q],
    queryFn: () => listArticles({ q, limit: 20 }),
    placeholderData: keepPreviousData,
    enabled: isOpen,
    staleTime: 0,
  });
  const articles = data?.articles.filter(({ internal }) => !internal) ?? [];
  function link(name: string) {
    const attrs = { href: encodeURIComponent(name) };
    const title = articles.find((article) => article.name === name)?.title;
    const text = title?.[editor.view.dom.lang] || localized(title) || name;
    const chain = editor.chain().focus();
    if (editor.state.selection.empty)
      chain
        .insertContent({ type: "text", text, marks: [{ type: "link", attrs }] })
        .unsetMark("link")
        .run();
    else chain.setLink(attrs).run();
  }
  const label = t("knowledge.format.articleLink");
  const items = articles.map(({ name, title }) => ({ id: name, label: localized(title) || name }));
  return (
    <Picker label={label} items={items} isOpen={isOpen} onOpenChange={setOpen} onSearch={setSearch} onSelect={link}>
      <IconButton size="sm" icon={FileSymlink} label={label} />
    </Picker>
  );
}

function ImageDescription({ editor }: { editor: Editor }) {
  const [alt, setAlt] = useState<string>();
  const title = t("knowledge.image.describe");
  return (
    <>
      <Button size="sm" onPress={() => setAlt(editor.getAttributes("image").alt ?? "")}>
        {title}
      </Button>
      {alt !== undefined && (
        <FormDialog
          title={title}
          submitLabel={t("common.apply")}
          onSubmit={() => editor.chain().focus().updateAttributes("image", { alt }).run()}
          onClose={() => setAlt(undefined)}
        >
          <TextField
            autoFocus
            label={t("knowledge.description")}
            description={t("knowledge.image.hint")}
            value={alt}
            onChange={setAlt}
          />
        </FormDialog>
      )}
    </>
  );
}

interface EditorToolbarProps {
  editor: Editor;
  isSource: boolean;
  onSource: (isSource: boolean) => void;
  onImages: (files: FileList | null) => void;
}

export function EditorToolbar({ editor, isSource, onSource, onImages }: EditorToolbarProps) {
  const active = useEditorState({
    editor,
    selector: () => ({
      level: editor.getAttributes("heading").level,
      code: editor.isActive("codeBlock"),
      table: editor.isActive("table"),
      image: editor.isActive("image"),
    }),
  });
  const edit = () => editor.chain().focus();
  return (
    <>
      {!isSource && (
        <>
          {HEADINGS.map(({ level, icon }) => (
            <ToggleIconButton
              key={level}
              {...TOOL}
              icon={icon}
              label={t(`knowledge.format.heading${level}`)}
              isSelected={active.level === level}
              onChange={() => edit().toggleHeading({ level }).run()}
            />
          ))}
          <Formatting editor={editor} />
          <ArticleLink editor={editor} />
          <FileTrigger allowsMultiple acceptedFileTypes={["image/*"]} onSelect={onImages}>
            <IconButton {...TOOL} icon={ImagePlus} label={t("knowledge.format.image")} />
          </FileTrigger>
          <ToggleIconButton
            {...TOOL}
            icon={SquareCode}
            label={t("knowledge.format.codeBlock")}
            isSelected={active.code}
            onChange={() => edit().toggleCodeBlock().run()}
          />
          {active.table ? (
            <MenuTrigger>
              <Button size="sm" icon={Table}>
                {t("knowledge.table.edit")}
              </Button>
              <Menu>
                {TABLE_COMMANDS.map((command) => (
                  <MenuItem key={command} onAction={() => edit()[command]().run()}>
                    {t(`knowledge.table.${command}`)}
                  </MenuItem>
                ))}
              </Menu>
            </MenuTrigger>
          ) : (
            <IconButton
              {...TOOL}
              icon={Table}
              label={t("knowledge.format.table")}
              onPress={() => edit().insertTable({ rows: 2, cols: 2 }).run()}
            />
          )}
          {active.image && <ImageDescription editor={editor} />}
        </>
      )}
      <ToggleIconButton
        size="sm"
        icon={FileCode}
        className={styles.end}
        label={t("knowledge.format.source")}
        isSelected={isSource}
        onChange={onSource}
      />
    </>
  );
}
