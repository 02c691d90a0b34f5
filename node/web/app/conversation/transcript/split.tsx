import type { EntryContent } from "@kaiwa/sdk";
import { Split } from "lucide-react";
import { useState } from "react";
import { useConversation, useSession } from "@/data";
import { t } from "@/i18n";
import { Isolated } from "@/navigation/Isolated";
import { lazyPage } from "@/navigation/lazyPage";
import { MenuItem } from "@/ui";
import { accessTo } from "../access";
import { authorOf } from "./rows";
import type { Row } from "./types";

const SplitDialog = lazyPage(() => import("../dialogs/SplitDialog"), "SplitDialog");

/** Returns whether the user can copy a row's message to a new conversation. */
function useCanSplit({ entry, isMoved }: Row): boolean {
  const session = useSession();
  const current = useConversation(entry.conversation).data;
  if (!current || isMoved || current.spam || current.quarantine || authorOf(entry)?.role !== "customer") return false;
  return !["voice", "voicemail"].includes(current.channel) && accessTo(current, session).canUpdate;
}

/** Returns the menu item that splits off a row's message, if the user can, and its dialog, which goes outside the menu. */
export function useSplit(row: Row) {
  const [isOpen, setOpen] = useState(false);
  const close = () => setOpen(false);
  const item = useCanSplit(row) && (
    <MenuItem icon={Split} onAction={() => setOpen(true)}>
      {t("conversation.split.title")}
    </MenuItem>
  );
  const dialog = isOpen && (
    <Isolated onError={close}>
      <SplitDialog row={row} onClose={close} />
    </Isolated>
  );
  return { item, dialog };
}

/** The link to the other conversation of a split. */
export function SplitLink({ split: { other } }: { split: Extract<EntryContent, { kind: "split" }> }) {
  const { number, subject } = useConversation(other).data ?? {};
  return (
    <a href={`/conversations/${number ?? other}`}>
      {number ? `#${number} ${subject ?? ""}`.trim() : t("conversation.split.open")}
    </a>
  );
}
