import type { Schemas } from "@kaiwa/sdk";
import { useMutation } from "@tanstack/react-query";
import { Eye, EyeOff } from "lucide-react";
import { useState } from "react";
import { api, errorMessage, nextStep, queryClient, unwrap, useCan } from "@/data";
import { t } from "@/i18n";
import { Button, Dialog, IconButton, TextField, toast } from "@/ui";
import type { Listed } from "./ConversationList";

async function change(conversation: string, body: Schemas["RatingExclusionRequest"]): Promise<void> {
  const params = { path: { conversation } };
  await unwrap(api.POST("/v1/conversations/{conversation}/rating-exclusion", { params, body }));
  toast(t(body.excluded ? "reports.rating.excluded" : "reports.rating.included"));
  await queryClient.invalidateQueries({ queryKey: ["reports"] });
}

/** The button that excludes a listed conversation's rating from reports, or includes it again. */
export function RatingExclusion({ conversation, isExcluded }: { conversation: Listed; isExcluded?: boolean }) {
  const canManage = useCan("quality:manage");
  const [reason, setReason] = useState<string>();
  const close = () => setReason(undefined);
  const save = useMutation({
    mutationFn: (body: Schemas["RatingExclusionRequest"]) => change(conversation.id, body),
    onSuccess: close,
    onError: (error) => toast.error(errorMessage(error)),
  });
  function press() {
    if (!canManage) toast(t("reports.rating.forbidden", { next: nextStep() }));
    else if (isExcluded) save.mutate({ excluded: false });
    else setReason("");
  }
  const footer = (
    <>
      <Button slot="close">{t("common.cancel")}</Button>
      <Button type="submit" variant="primary" isPending={save.isPending}>
        {t("reports.rating.confirm")}
      </Button>
    </>
  );
  const { number, rating } = conversation;
  return (
    <>
      <IconButton
        size="sm"
        className="no-print"
        icon={isExcluded ? Eye : EyeOff}
        label={t(isExcluded ? "reports.rating.include" : "reports.rating.exclude", { number: String(number) })}
        isDisabled={rating == null || save.isPending}
        onPress={press}
      />
      {reason !== undefined && (
        <Dialog
          isOpen
          size="sm"
          title={t("reports.rating.exclude", { number: String(number) })}
          description={t("reports.rating.hint")}
          onOpenChange={close}
          onSubmit={() => save.mutate({ excluded: true, reason })}
          footer={footer}
        >
          <TextField
            isRequired
            autoFocus
            maxLength={500}
            label={t("reports.rating.reason")}
            value={reason}
            onChange={setReason}
          />
        </Dialog>
      )}
    </>
  );
}
