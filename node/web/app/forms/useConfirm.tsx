import { type ReactNode, useState } from "react";
import { ConfirmDialog } from "@/ui";

export interface Confirmation {
  title: string;
  /** What will happen, and to how much. */
  body: ReactNode;
  confirmLabel: string;
  /** Whether the button is red. Defaults to true. */
  isDanger?: boolean;
}

/** Returns a dialog to render, and a function that opens it and resolves to whether the user confirmed. */
export function useConfirm(): [ReactNode, (question: Confirmation) => Promise<boolean>] {
  const [open, setOpen] = useState<Confirmation & { resolve: (isConfirmed: boolean) => void }>();
  const dialog = open && (
    <ConfirmDialog
      isOpen
      isDanger={open.isDanger ?? true}
      title={open.title}
      confirmLabel={open.confirmLabel}
      onConfirm={() => open.resolve(true)}
      onOpenChange={() => {
        open.resolve(false);
        setOpen((current) => (current === open ? undefined : current));
      }}
    >
      {open.body}
    </ConfirmDialog>
  );
  return [dialog, (question) => new Promise((resolve) => setOpen({ ...question, resolve }))];
}
