import type { ReactNode } from "react";
import { t } from "@/i18n";
import { Banner, Button, Dialog, toast } from "@/ui";
import { failureText, useChange } from "./queries";

interface FormDialogProps {
  title: string;
  description?: string;
  submitLabel: string;
  /** The toast after a success. */
  done: string;
  isDisabled?: boolean;
  submit: () => Promise<unknown>;
  onClose: () => void;
  children: ReactNode;
}

/** A form that closes when its request succeeds, and keeps its input when it fails. */
export function FormDialog({ submitLabel, done, isDisabled, submit, onClose, children, ...props }: FormDialogProps) {
  const change = useChange(submit, () => {
    toast.success(done);
    onClose();
  });
  const footer = (
    <>
      <Button slot="close">{t("common.cancel")}</Button>
      <Button type="submit" variant="primary" isDisabled={isDisabled} isPending={change.isPending}>
        {submitLabel}
      </Button>
    </>
  );
  return (
    <Dialog {...props} isOpen onOpenChange={onClose} onSubmit={() => change.mutate()} footer={footer}>
      {children}
      {change.error && <Banner tone="danger">{failureText(change.error)}</Banner>}
    </Dialog>
  );
}
