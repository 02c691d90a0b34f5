import type { ReactNode } from "react";
import { t } from "@/i18n";
import { Button, Dialog } from "@/ui";

/** Shows a secret or a link that cannot be retrieved again, so a stray click does not close it. */
export function RevealDialog({ onClose, ...props }: { title: string; onClose: () => void; children: ReactNode }) {
  const footer = (
    <Button slot="close" variant="primary">
      {t("common.done")}
    </Button>
  );
  return <Dialog {...props} isOpen isDismissable={false} onOpenChange={() => onClose()} footer={footer} />;
}
