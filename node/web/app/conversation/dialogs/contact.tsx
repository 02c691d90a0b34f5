import type { ReactNode } from "react";
import { withUndo } from "@/contacts/actions";
import { MergeDialog } from "@/contacts/MergeDialog";
import { setBlocked, useBlockStatus, useContactOf } from "@/contacts/queries";
import { customerName, errorMessage, nextStep, useAdministrators, useCanOnContacts } from "@/data";
import { t } from "@/i18n";
import { Banner, Button, Dialog, SkeletonRows, toast } from "@/ui";
import { isLive } from "../access";
import { applyUpdate, updateWithUndo } from "../operations";
import { type ConversationDialogProps, FormDialog } from "./FormDialog";

function Notice({ title, onClose, children }: { title: string; onClose: () => void; children: ReactNode }) {
  const footer = <Button slot="close">{t("common.close")}</Button>;
  return (
    <Dialog isOpen size="sm" title={title} footer={footer} onOpenChange={onClose}>
      {children}
    </Dialog>
  );
}

function WhoCan() {
  return <p>{t("contacts.askSupervisor", { names: useAdministrators() })}</p>;
}

/** Blocks the conversation's contact, or unblocks one who is blocked. */
export function BlockDialog({ conversation, onClose }: ConversationDialogProps) {
  const { customer } = conversation;
  const { data, error } = useBlockStatus(customer);
  const canBlock = useCanOnContacts("blocklist:write");
  const name = customerName(conversation);
  const title = t("conversation.action.block");
  if (!canBlock) {
    return (
      <Notice title={title} onClose={onClose}>
        <WhoCan />
      </Notice>
    );
  }
  const isBlocked = data?.blocked ?? false;
  const done = t(isBlocked ? "conversation.block.undone" : "conversation.block.done", { name });
  return (
    <FormDialog
      isDanger={!isBlocked}
      title={title}
      description={t(isBlocked ? "conversation.block.isBlocked" : "conversation.block.effect", { name })}
      submitLabel={t(isBlocked ? "conversation.block.undo" : "conversation.block.submit")}
      isDisabled={!data}
      onSubmit={() => withUndo(done, (isDone) => setBlocked(customer, isDone !== isBlocked))}
      onClose={onClose}
    >
      {!isBlocked && <p>{t("contacts.blockDomain", { next: nextStep("blocklist:write") })}</p>}
      {error && <Banner tone="danger">{errorMessage(error)}</Banner>}
    </FormDialog>
  );
}

/** Marks the conversation as spam and blocks its contact. Undo reverts both, unless that ended a chat or call. */
export function SpamAndBlockDialog({ conversation, onClose }: ConversationDialogProps) {
  const { customer, number } = conversation;
  const { data, error } = useBlockStatus(customer);
  const canBlock = useCanOnContacts("blocklist:write");
  const name = customerName(conversation);
  const title = t("conversation.action.spamAndBlock");
  if (!canBlock) {
    return (
      <Notice title={title} onClose={onClose}>
        <WhoCan />
      </Notice>
    );
  }
  const isEnding = isLive(conversation) && conversation.status !== "resolved";
  async function submit() {
    const done = t("conversation.block.spamDone", { name, number });
    const unblock = data?.blocked ? undefined : () => setBlocked(customer, false);
    // Blocking comes first, because marking as spam can close this dialog, which shows the errors.
    await setBlocked(customer, true);
    if (!isEnding) return updateWithUndo(conversation, { spam: true }, done, unblock);
    await applyUpdate(conversation, { spam: true });
    toast(done);
  }
  return (
    <FormDialog
      isDanger
      title={title}
      description={t("conversation.block.spamEffect", { name })}
      submitLabel={title}
      isDisabled={!data}
      onSubmit={submit}
      onClose={onClose}
    >
      {isEnding && <p>{t("conversation.endWarning", { name })}</p>}
      {error && <Banner tone="danger">{errorMessage(error)}</Banner>}
    </FormDialog>
  );
}

/** Merges the conversation's contact with a duplicate. */
export function MergeContactDialog({ conversation, onClose }: ConversationDialogProps) {
  const { data, error } = useContactOf(conversation);
  const canMerge = useCanOnContacts("contacts:merge");
  if (canMerge && data) return <MergeDialog contact={data} onClose={onClose} />;
  const pending = error ? <Banner tone="danger">{errorMessage(error)}</Banner> : <SkeletonRows count={2} />;
  return (
    <Notice title={t("contacts.merge.title")} onClose={onClose}>
      {canMerge ? pending : <WhoCan />}
    </Notice>
  );
}
