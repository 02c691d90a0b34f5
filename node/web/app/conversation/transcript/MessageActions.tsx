import type { TranscriptEntry } from "@kaiwa/sdk";
import { Copy, Ellipsis, Eraser, FolderInput, History, Link, Pencil, TextQuote, Trash2, Undo2 } from "lucide-react";
import { useState } from "react";
import { useCan, useConversation, useSession } from "@/data";
import { MARKDOWN } from "@/data/body";
import { t } from "@/i18n";
import { Button, copyText, Menu, MenuItem, MenuTrigger } from "@/ui";
import { accessTo } from "../access";
import { MoveNoteDialog } from "../dialogs/MoveNoteDialog";
import { RedactDialog } from "../dialogs/RedactDialog";
import { DeleteEntryDialog, EntryHistoryDialog } from "../dialogs/revisions";
import { excerptOf } from "./chat/model";
import styles from "./Message.module.css";
import { NotRecallable } from "./NotRecallable";
import { usePinItem } from "./pins";
import { useQuote } from "./quote";
import { linkTo } from "./reveal";
import { authorOf, isUnsent, type Tone } from "./rows";
import { useSaveAsCanned } from "./saveAsCanned";
import { useSplit } from "./split";
import { type TranslationMode, useTranslateItem } from "./translation";
import type { Row } from "./types";

/** Returns whether an entry has text that the editor can show without loss. */
const isEditable = ({ content }: TranscriptEntry) =>
  "body" in content &&
  ["text/plain", MARKDOWN].includes(content.body.media_type ?? "text/plain") &&
  content.body.text !== "[redacted]";

interface MessageActionsProps {
  row: Row;
  tone: Tone;
  translates: TranslationMode;
  isEmailed: boolean;
  onEdit?: () => void;
}

/** The menu of a message, note or file that is not an email. */
export function MessageActions({ row, tone, translates, isEmailed, onEdit }: MessageActionsProps) {
  const { entry } = row;
  const author = authorOf(entry);
  const session = useSession();
  const conversation = useConversation(entry.conversation).data;
  const canWrite = useCan("conversations:handle", "conversations:write");
  // The dialog tells a user without the permission whom to ask.
  const canRedact = useCan("data:erase") || canWrite;
  const canAudit = useCan("audit:read");
  const isOwn = canWrite && author && "agent" in author && author.agent === session.agent && !isUnsent(row);
  const canRecall = tone !== "outgoing" || (!isEmailed && conversation?.live && conversation.channel !== "voice");
  const [dialog, setDialog] = useState<"delete" | "history" | "move">();
  const [redacting, setRedacting] = useState<TranscriptEntry>();
  const saveAsCanned = useSaveAsCanned(row);
  const split = useSplit(row);
  const pinItem = usePinItem(row);
  const translateItem = useTranslateItem(entry, translates);
  const { button, onOpenChange, quote } = useQuote(entry.conversation);
  // A note must not reach the customer by one click, and only a screen with a composer offers Edit.
  const isPublic = (tone === "incoming" || tone === "outgoing") && !isUnsent(row);
  const canQuote =
    isPublic && onEdit && conversation && !conversation.merged_into && accessTo(conversation, session).canReply;
  const isMarkdown = tone === "outgoing" && "body" in entry.content && entry.content.body.media_type === MARKDOWN;
  if (isUnsent(row) && !canRedact && !canAudit) return null;
  return (
    <>
      <MenuTrigger onOpenChange={onOpenChange}>
        <Button
          ref={button}
          variant="ghost"
          size="sm"
          icon={Ellipsis}
          className={styles.menu}
          aria-label={t("conversation.messageActions")}
        />
        <Menu>
          {entry.content.kind !== "file" && !isUnsent(row) && (
            <MenuItem icon={Copy} onAction={() => copyText(excerptOf(row))}>
              {t("common.copy")}
            </MenuItem>
          )}
          {conversation && (
            <MenuItem icon={Link} onAction={() => copyText(linkTo(conversation, entry))}>
              {t("conversation.copyMessageLink")}
            </MenuItem>
          )}
          {canQuote && entry.content.kind === "message" && (
            <MenuItem icon={TextQuote} onAction={() => quote(excerptOf(row), isMarkdown)}>
              {t("conversation.quoteReply")}
            </MenuItem>
          )}
          {!isUnsent(row) && translateItem}
          {pinItem}
          {!isUnsent(row) && saveAsCanned}
          {isOwn && canRecall && onEdit && isEditable(entry) && (
            <MenuItem icon={Pencil} onAction={onEdit}>
              {t("conversation.revise.edit")}
            </MenuItem>
          )}
          {isOwn && entry.content.kind === "note" && isEditable(entry) && (
            <MenuItem icon={FolderInput} onAction={() => setDialog("move")}>
              {t("conversation.moveNote.title")}
            </MenuItem>
          )}
          {isOwn && canRecall && (
            <MenuItem icon={tone === "outgoing" ? Undo2 : Trash2} onAction={() => setDialog("delete")}>
              {t("conversation.revise.delete", { tone })}
            </MenuItem>
          )}
          {isOwn && !canRecall && conversation && (
            <NotRecallable channel={isEmailed ? "email" : conversation.channel} />
          )}
          {!isUnsent(row) && split.item}
          {canAudit && row.revision && (
            <MenuItem icon={History} onAction={() => setDialog("history")}>
              {t("conversation.revise.history")}
            </MenuItem>
          )}
          {canRedact && (
            <MenuItem
              icon={Eraser}
              isDanger
              description={t("conversation.redact.purpose")}
              onAction={() => setRedacting(entry)}
            >
              {t("conversation.redact.title")}
            </MenuItem>
          )}
          {row.files?.map(
            (file) =>
              canRedact &&
              file.content.kind === "file" && (
                <MenuItem key={file.seq} icon={Eraser} isDanger onAction={() => setRedacting(file)}>
                  {t("conversation.chat.redactFile", { name: file.content.name })}
                </MenuItem>
              ),
          )}
        </Menu>
      </MenuTrigger>
      {split.dialog}
      {redacting && (
        <RedactDialog entry={redacting} isRevised={Boolean(row.revision)} onClose={() => setRedacting(undefined)} />
      )}
      {dialog === "delete" && (
        <DeleteEntryDialog entry={entry} tone={tone} excerpt={excerptOf(row)} onClose={() => setDialog(undefined)} />
      )}
      {dialog === "move" && entry.content.kind === "note" && (
        <MoveNoteDialog entry={entry} body={entry.content.body} onClose={() => setDialog(undefined)} />
      )}
      {dialog === "history" && (
        <EntryHistoryDialog entry={entry} isDeleted={isUnsent(row)} onClose={() => setDialog(undefined)} />
      )}
    </>
  );
}
