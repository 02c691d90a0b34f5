import { type Editor, useEditorState } from "@tiptap/react";
import { Bold, Code, Italic, Link, List, ListOrdered, TextQuote } from "lucide-react";
import { memo, useEffect, useState } from "react";
import { Toolbar } from "react-aria-components";
import { FormDialog } from "@/conversation/dialogs/FormDialog";
import { safeUrl } from "@/conversation/links";
import { t } from "@/i18n";
import { matchesChord } from "@/navigation/shortcuts";
import { IconButton, TextField, ToggleIconButton } from "@/ui";
import styles from "./Composer.module.css";

const FORMATS = [
  { name: "bold", icon: Bold, shortcut: "mod+b", toggle: "toggleBold" },
  { name: "italic", icon: Italic, shortcut: "mod+i", toggle: "toggleItalic" },
  { name: "code", icon: Code, shortcut: "mod+e", toggle: "toggleCode" },
  { name: "bulletList", icon: List, shortcut: "mod+shift+8", toggle: "toggleBulletList" },
  { name: "orderedList", icon: ListOrdered, shortcut: "mod+shift+7", toggle: "toggleOrderedList" },
  { name: "blockquote", icon: TextQuote, shortcut: "mod+shift+b", toggle: "toggleBlockquote" },
] as const;

function LinkDialog({ editor, onClose }: { editor: Editor; onClose: () => void }) {
  const [address, setAddress] = useState<string>(editor.getAttributes("link").href ?? "");
  const input = address.trim();
  const href = safeUrl(input) ?? safeUrl(/^[^/]+@/.test(input) ? `mailto:${input}` : `https://${input}`);
  function apply() {
    const chain = editor.chain().focus().extendMarkRange("link");
    if (!href) chain.unsetLink().run();
    else if (!editor.state.selection.empty || editor.isActive("link")) chain.setLink({ href }).run();
    else chain.insertContent({ type: "text", text: input, marks: [{ type: "link", attrs: { href } }] }).run();
  }
  return (
    <FormDialog title={t("composer.format.link")} submitLabel={t("common.apply")} onSubmit={apply} onClose={onClose}>
      <TextField
        autoFocus
        inputMode="url"
        label={t("composer.link.address")}
        description={editor.isActive("link") ? t("composer.link.hint") : undefined}
        value={address}
        onChange={setAddress}
        validate={() => (href || !input ? null : t("composer.link.invalid"))}
      />
    </FormDialog>
  );
}

/** Makes Ctrl+K link the selected text. Without a selection, the key still opens the command menu. */
export function LinkShortcut({ editor }: { editor: Editor }) {
  const [isLinking, setLinking] = useState(false);
  useEffect(() => {
    if (editor.isDestroyed) return;
    const { dom } = editor.view;
    function onKeyDown(event: KeyboardEvent) {
      const { from, to } = editor.state.selection;
      if (!matchesChord("mod+k", event) || !editor.state.doc.textBetween(from, to)) return;
      event.preventDefault();
      setLinking(true);
    }
    dom.addEventListener("keydown", onKeyDown);
    return () => dom.removeEventListener("keydown", onKeyDown);
  }, [editor]);
  return isLinking && <LinkDialog editor={editor} onClose={() => setLinking(false)} />;
}

/** The buttons for text styles, lists and links. */
export const Formatting = memo(function Formatting({ editor }: { editor: Editor }) {
  const active = useEditorState({ editor, selector: () => FORMATS.map(({ name }) => editor.isActive(name)) });
  const [isLinking, setLinking] = useState(false);
  return (
    <>
      <Toolbar aria-label={t("composer.formatting")} className={styles.formatting}>
        {FORMATS.map(({ name, toggle, ...look }, index) => (
          <ToggleIconButton
            key={name}
            {...look}
            size="sm"
            preventFocusOnPress
            label={t(`composer.format.${name}`)}
            isSelected={active[index]}
            onChange={() => editor.chain().focus()[toggle]().run()}
          />
        ))}
        <IconButton
          icon={Link}
          size="sm"
          preventFocusOnPress
          label={t("composer.format.link")}
          onPress={() => setLinking(true)}
        />
      </Toolbar>
      {isLinking && <LinkDialog editor={editor} onClose={() => setLinking(false)} />}
    </>
  );
});
