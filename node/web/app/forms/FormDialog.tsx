import { useMutation } from "@tanstack/react-query";
import type { ReactNode } from "react";
import { errorMessage } from "@/data";
import { t } from "@/i18n";
import { Banner, Button, Dialog } from "@/ui";

interface FormDialogProps {
  title: string;
  description?: string;
  submitLabel: string;
  size?: "md" | "lg";
  isDisabled?: boolean;
  /** The dialog closes when this resolves, and shows the error if it rejects. */
  onSubmit: () => Promise<unknown>;
  describeError?: (error: unknown) => string;
  onClose: () => void;
  children: ReactNode;
}

const reveal = (element: HTMLElement | null) => void element?.scrollIntoView({ block: "nearest" });

/** A form in a dialog that is open for as long as it is mounted. */
export function FormDialog({
  submitLabel,
  isDisabled,
  onSubmit,
  describeError = errorMessage,
  onClose,
  children,
  ...props
}: FormDialogProps) {
  const { mutate, isPending, error } = useMutation({ mutationFn: onSubmit, onSuccess: () => onClose() });
  return (
    <Dialog
      {...props}
      isOpen
      onOpenChange={() => onClose()}
      onSubmit={() => isPending || mutate()}
      footer={
        <>
          <Button slot="close">{t("common.cancel")}</Button>
          <Button type="submit" variant="primary" isPending={isPending} isDisabled={isDisabled}>
            {submitLabel}
          </Button>
        </>
      }
    >
      {children}
      {error && (
        <div ref={reveal}>
          <Banner tone="danger">{describeError(error)}</Banner>
        </div>
      )}
    </Dialog>
  );
}
