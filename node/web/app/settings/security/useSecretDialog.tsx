import { useState } from "react";
import { CopyField } from "@/forms";
import { t } from "@/i18n";
import { RevealDialog } from "./RevealDialog";

/** Returns a dialog to render, and a function that shows a new secret in it. */
export function useSecretDialog(label: string) {
  const [secret, show] = useState<string>();
  const dialog = secret && (
    <RevealDialog title={t("security.secret.title")} onClose={() => show(undefined)}>
      <CopyField label={label} value={secret} description={t("security.secret.hint")} />
    </RevealDialog>
  );
  return [dialog, show] as const;
}
