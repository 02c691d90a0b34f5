import type { Conversation } from "@kaiwa/sdk";
import { ListChecks } from "lucide-react";
import { useState } from "react";
import { t, withCatalogs } from "@/i18n";
import { Isolated } from "@/navigation/Isolated";
import { lazyPage } from "@/navigation/lazyPage";
import { IconButton } from "@/ui";

const InteractiveDialog = lazyPage(
  () => withCatalogs(import("./InteractiveDialog"), "interactive", "settings"),
  "InteractiveDialog",
);

/** Opens the dialog for interactive messages, which is loaded on demand. */
export function InteractiveButton({ conversation, isDisabled }: { conversation: Conversation; isDisabled: boolean }) {
  const [isOpen, setOpen] = useState(false);
  const close = () => setOpen(false);
  return (
    <>
      <IconButton
        icon={ListChecks}
        size="sm"
        label={t("composer.interactive")}
        isDisabled={isDisabled}
        onPress={() => setOpen(true)}
      />
      {isOpen && (
        <Isolated onError={close}>
          <InteractiveDialog conversation={conversation} onClose={close} />
        </Isolated>
      )}
    </>
  );
}
