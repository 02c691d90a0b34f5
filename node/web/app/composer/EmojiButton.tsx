import type { Editor } from "@tiptap/core";
import { Smile } from "lucide-react";
import { useCallback, useState } from "react";
import { language, t } from "@/i18n";
import { DialogTrigger, IconButton, Popover, toast } from "@/ui";
import styles from "./Composer.module.css";

/** Opens the emoji picker, which inserts at the caret of `editor`. The picker is the widget's, and loads on first use. */
export function EmojiButton({ editor }: { editor: Editor }) {
  const [isOpen, setOpen] = useState(false);
  const mount = useCallback(
    (container: HTMLElement | null) => {
      const labels = {
        search: t("composer.emoji.search"),
        recent: t("composer.emoji.recent"),
        none: t("composer.emoji.none"),
        tone: t("composer.emoji.tone"),
      };
      function onPick(text: string) {
        setOpen(false);
        editor.chain().focus().insertContent({ type: "text", text }).run();
      }
      if (!container) return;
      import("../../widget/emoji/picker")
        .then(({ createPicker }) => createPicker(document, { language, labels, onPick }))
        .then(
          (picker) => {
            container.replaceChildren(picker.element);
            picker.focus();
          },
          () => {
            setOpen(false);
            toast(t("composer.emoji.failed"));
          },
        );
    },
    [editor],
  );
  return (
    <DialogTrigger isOpen={isOpen} onOpenChange={setOpen}>
      <IconButton icon={Smile} size="sm" label={t("composer.emoji.insert")} />
      <Popover label={t("composer.emoji.insert")} placement="top start">
        <div ref={mount} className={styles.emoji} />
      </Popover>
    </DialogTrigger>
  );
}
