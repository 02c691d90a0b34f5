import { readStored, writeStored } from "@kaiwa/sdk";
import { useState } from "react";
import { api, storageKey, unwrap } from "@/data";
import { inWorkspace, refreshSettings, useCanWrite } from "@/forms";
import { t } from "@/i18n";
import { Banner, Button, ConfirmDialog, toast } from "@/ui";
import { useCanShareInbox } from "./access";
import { AGENT, type Person, restrictedAgents, SHARED_ROLE, setStaffPolicy } from "./queries";

/** Offers to make all restricted agents agents. An upgrade leaves that decision to an administrator. */
export function SharedInboxOffer({ people, isDismissible }: { people: Person[]; isDismissible?: boolean }) {
  const key = storageKey("shared-inbox-dismissed");
  const [isDismissed, setDismissed] = useState(() => isDismissible && readStored<boolean>(key));
  const [isConfirming, setConfirming] = useState(false);
  const restricted = restrictedAgents(people);
  const canSetDefault = useCanWrite("staff_policy");
  const count = restricted.length;
  if (!useCanShareInbox() || isDismissed || !count) return null;

  async function share() {
    try {
      for (const { id } of restricted) {
        const target = inWorkspace({ agent: id });
        // The request replaces all settings, so they must be current.
        const { settings } = await unwrap(api.GET(AGENT, target));
        await unwrap(api.PUT(AGENT, { ...target, body: { ...settings, role: SHARED_ROLE } }));
      }
      if (canSetDefault) await setStaffPolicy({ shared_inbox: true });
      toast.success(t("people.share.done", { count }));
    } finally {
      await refreshSettings();
    }
  }
  function dismiss() {
    writeStored(key, true);
    setDismissed(true);
  }
  return (
    <>
      <Banner
        tone="neutral"
        onDismiss={isDismissible ? dismiss : undefined}
        action={
          <Button size="sm" onPress={() => setConfirming(true)}>
            {t("people.share")}
          </Button>
        }
      >
        {t("people.share.offer", { count })}
      </Banner>
      <ConfirmDialog
        title={t("people.share.title", { count })}
        confirmLabel={t("people.share")}
        isOpen={isConfirming}
        onOpenChange={setConfirming}
        onConfirm={share}
      >
        {t("people.share.body")}
      </ConfirmDialog>
    </>
  );
}
