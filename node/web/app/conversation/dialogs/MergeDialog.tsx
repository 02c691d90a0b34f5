import type { Conversation } from "@kaiwa/sdk";
import { keepPreviousData, useQuery } from "@tanstack/react-query";
import { useState } from "react";
import {
  api,
  cacheConversation,
  customerName,
  errorMessage,
  keys,
  refreshLists,
  unwrap,
  updateConversation,
} from "@/data";
import { describePreview } from "@/data/callMarker";
import { t } from "@/i18n";
import { Banner, ChannelIcon, channelLabel, formatRelative, PickerList, StatusBadge, toast } from "@/ui";
import { waitForSends } from "../drafts/pending";
import { attempt, statusSnapshot } from "../operations";
import { pathOf } from "../queries";
import { useDebounced } from "../useDebounced";
import styles from "./Dialogs.module.css";
import { type ConversationDialogProps, FormDialog } from "./FormDialog";

/** Merges a duplicate into the open conversation. It suggests the contact's other conversations. */
export function MergeDialog({ conversation: target, onClose }: ConversationDialogProps) {
  const [input, setInput] = useState("");
  const [source, setSource] = useState<Conversation>();
  const text = useDebounced(input.trim());
  const query = { ...(text ? { text } : { customer: target.customer }), limit: 20, count: false };
  const { data, error, isPending } = useQuery({
    queryKey: [...keys.lists, "merge", query],
    queryFn: ({ signal }) => unwrap(api.GET("/v1/conversations", { params: { query }, signal })),
    placeholderData: keepPreviousData,
  });
  const candidates =
    data?.conversations.filter((one) => one.conversation !== target.conversation && !one.merged_into) ?? [];
  const numbers = { source: source?.number, target: target.number };

  async function merge() {
    if (!source) return;
    await Promise.all([source, target].map(waitForSends));
    cacheConversation(
      await unwrap(
        api.POST("/v1/conversations/{conversation}/merge", {
          params: pathOf(target),
          body: { source: source.conversation },
        }),
      ),
    );
    refreshLists();
    const undo = async () => {
      // Only reopening undoes a merge.
      await updateConversation(source.conversation, { status: "open" });
      if (source.status !== "open") await updateConversation(source.conversation, statusSnapshot(source));
    };
    toast(t("conversation.done.merged", numbers), { undo: () => attempt(undo) });
  }

  const label = t("conversation.merge.search");
  return (
    <FormDialog
      size="md"
      title={t("conversation.merge.title", numbers)}
      submitLabel={t("conversation.merge.submit")}
      isDisabled={!source}
      onSubmit={merge}
      onClose={onClose}
    >
      <div className={styles.list}>
        <PickerList
          label={label}
          placeholder={label}
          onSearch={setInput}
          selected={source ? [source.conversation] : []}
          onSelect={(id) => setSource(candidates.find((one) => one.conversation === id))}
          emptyText={error ? errorMessage(error) : t(isPending ? "common.loading" : "conversation.merge.empty")}
          items={candidates.map((one) => ({
            id: one.conversation,
            label: `#${one.number} ${one.subject ?? describePreview(one.preview) ?? channelLabel(one.channel)}`,
            description: `${customerName(one)} · ${formatRelative(one.started_at_ms)}`,
            leading: <ChannelIcon channel={one.channel} />,
            trailing: one.status && <StatusBadge status={one.status} />,
          }))}
        />
      </div>
      {source && <p>{t("conversation.merge.effect", numbers)}</p>}
      {source && source.customer !== target.customer && (
        <Banner tone="warning">{t("conversation.merge.otherContact", { name: customerName(target) })}</Banner>
      )}
      {source?.live && source.status !== "resolved" && (
        <Banner tone="warning">{t("conversation.endWarning", { name: customerName(source) })}</Banner>
      )}
    </FormDialog>
  );
}
