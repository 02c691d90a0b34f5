import { useNavigate } from "@tanstack/react-router";
import { keptData } from "@/contacts/erasure";
import { api, customerName, refreshLists, unwrap } from "@/data";
import { t } from "@/i18n";
import { toast } from "@/ui";
import { applyUpdate, TO_TRASH } from "../operations";
import { pathOf } from "../queries";
import { type ConversationDialogProps, FormDialog } from "./FormDialog";

/** Confirms deleting a live conversation, which ends it. */
export function DeleteDialog({ conversation, onClose }: ConversationDialogProps) {
  const label = t("conversation.action.delete");
  return (
    <FormDialog
      isDanger
      title={label}
      submitLabel={label}
      description={t("conversation.trash.deleteWarning", { name: customerName(conversation) })}
      onSubmit={() => applyUpdate(conversation, TO_TRASH)}
      onClose={onClose}
    />
  );
}

/** Confirms erasing a conversation that is in the trash. */
export function EraseDialog({ conversation, onClose }: ConversationDialogProps) {
  const navigate = useNavigate();
  const { number } = conversation;
  const label = t("conversation.action.erase");
  async function erase() {
    const erasure = await unwrap(api.DELETE("/v1/conversations/{conversation}", { params: pathOf(conversation) }));
    await navigate({ href: "/inbox/trash", replace: true });
    refreshLists();
    toast.success(t("conversation.done.erased", { number }));
    for (const { text, ids } of keptData(erasure)) toast([text, ...ids.slice(0, 3)].join(" "));
  }
  return (
    <FormDialog
      isDanger
      title={label}
      submitLabel={label}
      description={t("conversation.trash.eraseWarning", { number })}
      onSubmit={erase}
      onClose={onClose}
    />
  );
}
