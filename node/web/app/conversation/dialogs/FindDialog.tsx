import { FileText } from "lucide-react";
import { useMemo, useState } from "react";
import { useTranscript } from "@/data";
import { t } from "@/i18n";
import { Dialog, formatBytes, formatDateTime, type PickerItem, PickerList } from "@/ui";
import { contains } from "@/ui/match";
import { excerptOf } from "../transcript/chat/model";
import { useWantedEntry } from "../transcript/reveal";
import { authorOf, buildRows, isUnsent } from "../transcript/rows";
import type { Row } from "../transcript/types";
import styles from "./Dialogs.module.css";
import type { ConversationDialogProps } from "./FormDialog";

const CONTEXT_CHARS = 24;
const LABEL_CHARS = 200;

/** Returns the start of a text, or the part around `query`. */
function around(text: string, query: string): string {
  const start = Math.max(0, text.toLowerCase().indexOf(query.toLowerCase()) - CONTEXT_CHARS);
  return (start ? "…" : "") + text.slice(start, start + LABEL_CHARS);
}

/** An item's ID starts with the sequence number of its row. */
function filesOf({ entry, email, files = [] }: Row): PickerItem[] {
  return [entry, ...files].flatMap(({ content, at_ms }) => {
    if (content.kind !== "file" || [email?.original, email?.content].includes(content.file)) return [];
    return {
      id: `${entry.seq} ${content.file}`,
      label: content.name,
      description: `${formatBytes(content.bytes)} · ${formatDateTime(at_ms)}`,
      leading: <FileText />,
      section: t("conversation.find.files"),
    };
  });
}

/** Lists a conversation's files and searches its text. The browser's own search misses what is not rendered yet. */
export function FindDialog({ conversation: { conversation }, onClose }: ConversationDialogProps) {
  const { entries } = useTranscript(conversation);
  const rows = useMemo(() => buildRows(entries).filter((row) => authorOf(row.entry) && !isUnsent(row)), [entries]);
  const [input, setInput] = useState("");
  const query = input.trim();
  const files = rows.flatMap(filesOf).filter(({ label }) => contains(label, query));
  const messages = rows.flatMap((row): PickerItem[] => {
    const { seq, at_ms, content } = row.entry;
    const text = query && content.kind !== "file" && excerptOf(row);
    if (!text || !contains(text, query)) return [];
    const [label, description] = [around(text, query), formatDateTime(at_ms)];
    return [{ id: String(seq), label, description, section: t("conversation.find.messages") }];
  });
  const title = t("conversation.action.find");
  return (
    <Dialog isOpen size="md" title={title} onOpenChange={onClose}>
      <div className={styles.list}>
        <PickerList
          label={title}
          placeholder={t("conversation.find.placeholder")}
          items={[...messages.reverse(), ...files.reverse()]}
          emptyText={query ? undefined : t("conversation.find.noFiles")}
          onSearch={setInput}
          onSelect={(id) => {
            onClose();
            useWantedEntry.setState({ conversation, seq: Number.parseInt(id, 10) });
          }}
        />
      </div>
    </Dialog>
  );
}
