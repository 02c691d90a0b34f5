import type { TranscriptEntry } from "@kaiwa/sdk";
import { Copy, Ellipsis, Eraser } from "lucide-react";
import { useState } from "react";
import { useCan } from "@/data";
import { t } from "@/i18n";
import { Button, copyText, Menu, MenuItem, MenuTrigger } from "@/ui";
import { RedactDialog } from "../dialogs/RedactDialog";
import { excerptOf } from "./chat/model";
import styles from "./Message.module.css";
import type { Row } from "./types";

/** The menu of a message, note or file that is not an email. */
export function MessageActions({ row }: { row: Row }) {
  const canRedact = useCan("data:erase");
  const [redacting, setRedacting] = useState<TranscriptEntry>();
  return (
    <>
      <MenuTrigger>
        <Button
          variant="ghost"
          size="sm"
          icon={Ellipsis}
          className={styles.menu}
          aria-label={t("conversation.messageActions")}
        />
        <Menu>
          {row.entry.content.kind !== "file" && (
            <MenuItem icon={Copy} onAction={() => copyText(excerptOf(row))}>
              {t("common.copy")}
            </MenuItem>
          )}
          {canRedact && (
            <MenuItem icon={Eraser} isDanger onAction={() => setRedacting(row.entry)}>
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
      {redacting && <RedactDialog entry={redacting} onClose={() => setRedacting(undefined)} />}
    </>
  );
}
