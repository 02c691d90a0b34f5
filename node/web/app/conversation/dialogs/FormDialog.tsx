import type { Conversation } from "@kaiwa/sdk";
import type { ReactNode } from "react";
import { errorMessage } from "@/data";
import { t } from "@/i18n";
import { Banner, Button, Dialog } from "@/ui";
import { useSubmission } from "./useSubmission";

export interface ConversationDialogProps {
  conversation: Conversation;
  onClose: () => void;
}

interface FormDialogProps {
  title: string;
  description?: string;
  size?: "sm" | "md" | "lg";
  submitLabel: string;
  /** Focuses Cancel, so that a stray Enter does no harm. */
  isDanger?: boolean;
  isDisabled?: boolean;
  /** The dialog closes when this resolves to anything but `false`, and shows the error if it rejects. */
  onSubmit: () => unknown;
  onClose: () => void;
  children?: ReactNode;
}

/** A dialog that submits one request. It is open while it is mounted. */
export function FormDialog({
  size = "sm",
  submitLabel,
  isDanger,
  isDisabled,
  onSubmit,
  onClose,
  children,
  ...props
}: FormDialogProps) {
  const { mutate, isPending, error } = useSubmission<void>(() => onSubmit(), onClose);
  const footer = (
    <>
      <Button slot="close" autoFocus={isDanger}>
        {t("common.cancel")}
      </Button>
      <Button type="submit" variant={isDanger ? "danger" : "primary"} isPending={isPending} isDisabled={isDisabled}>
        {submitLabel}
      </Button>
    </>
  );
  return (
    <Dialog {...props} isOpen size={size} footer={footer} onOpenChange={onClose} onSubmit={() => isPending || mutate()}>
      {children}
      {error && <Banner tone="danger">{errorMessage(error)}</Banner>}
    </Dialog>
  );
}
