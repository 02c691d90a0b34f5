import type { Schemas } from "@kaiwa/sdk";
import { useQuery } from "@tanstack/react-query";
import { useState } from "react";
import { api, queryClient, unwrap } from "@/data";
import { FormDialog } from "@/forms/FormDialog";
import { t } from "@/i18n";
import { ErrorState, SkeletonRows, TextField, toast } from "@/ui";
import { sendersQuery } from "./queries";

async function save(text: string): Promise<void> {
  await unwrap(api.PUT("/v1/me/signature", { body: { text } }));
  const { senders } = await queryClient.fetchQuery({ ...sendersQuery, staleTime: 0 });
  // Fetching an open draft's defaults again could change its recipients.
  queryClient.setQueriesData<Schemas["EmailDraft"]>({ queryKey: ["email-draft"] }, (draft) => {
    const sender = senders.find(({ account }) => account === draft?.account);
    return draft && sender ? { ...draft, signature: sender.signature } : draft;
  });
  toast.success(t("agent.signature.saved"));
}

/** Edits the user's own email signature. */
export function SignatureDialog({ onClose }: { onClose: () => void }) {
  const { data, error, refetch } = useQuery({
    queryKey: ["signature"],
    queryFn: () => unwrap(api.GET("/v1/me/signature")),
    gcTime: 0,
  });
  const [edited, setEdited] = useState<string>();
  const text = edited ?? data?.text ?? "";
  return (
    <FormDialog
      title={t("agent.signature.title")}
      submitLabel={t("common.save")}
      isDisabled={!data}
      onSubmit={() => save(text)}
      onClose={onClose}
    >
      {!data && (error ? <ErrorState compact error={error} onRetry={refetch} /> : <SkeletonRows count={2} />)}
      {data && (
        <TextField
          multiline
          autoFocus
          aria-label={t("agent.signature.title")}
          description={t("agent.signature.format")}
          maxLength={600}
          value={text}
          onChange={setEdited}
        />
      )}
    </FormDialog>
  );
}
