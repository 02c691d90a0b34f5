import { useState } from "react";
import { FormDialog } from "@/conversation/dialogs/FormDialog";
import { waitForSends } from "@/conversation/drafts/pending";
import { pathOf } from "@/conversation/queries";
import { api, customerName, unwrap } from "@/data";
import { t } from "@/i18n";
import { Banner, Radio, RadioGroup } from "@/ui";
import { runBulk } from "./run";
import { type BulkDialogProps, closeDialog } from "./state";

/** Merges the selected conversations into one of them, by default the oldest. */
export function MergeDialog({ conversations, selection }: BulkDialogProps) {
  const sorted = conversations.toSorted((a, b) => a.started_at_ms - b.started_at_ms);
  // Open work would disappear in a resolved conversation.
  const [chosen, setChosen] = useState((sorted.find(({ status }) => status !== "resolved") ?? sorted[0])?.conversation);
  const target = sorted.find(({ conversation }) => conversation === chosen);
  if (!target) return null;
  const sources = sorted.filter((conversation) => conversation !== target);
  const endsLive = sources.some(({ live, status }) => live && status !== "resolved");
  const merge = (source: string) =>
    unwrap(api.POST("/v1/conversations/{conversation}/merge", { params: pathOf(target), body: { source } }));
  const submit = async () => {
    await waitForSends(target);
    const changes = sources.map((conversation) => ({
      conversation,
      update: {},
      request: { send: () => merge(conversation.conversation) },
    }));
    void runBulk("merge", changes, selection);
  };
  return (
    <FormDialog
      size="md"
      title={t("inbox.bulk.merge", { count: conversations.length })}
      description={t("inbox.bulk.mergeHint")}
      submitLabel={t("conversation.merge.submit")}
      isDanger={endsLive}
      onSubmit={submit}
      onClose={closeDialog}
    >
      <RadioGroup label={t("inbox.bulk.mergeInto")} value={target.conversation} onChange={setChosen}>
        {sorted.map((row) => (
          <Radio key={row.conversation} value={row.conversation} description={row.subject ?? undefined}>
            #{row.number} {customerName(row)}
          </Radio>
        ))}
      </RadioGroup>
      {sources.some(({ customer }) => customer !== target.customer) && (
        <Banner tone="warning">{t("conversation.merge.otherContact", { name: customerName(target) })}</Banner>
      )}
      {endsLive && <Banner tone="warning">{t("inbox.bulk.liveHint")}</Banner>}
    </FormDialog>
  );
}
