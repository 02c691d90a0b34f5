import type { Conversation } from "@kaiwa/sdk";
import { keepPreviousData, useQuery } from "@tanstack/react-query";
import { useState } from "react";
import { api, customerName, errorMessage, keys, unwrap } from "@/data";
import { describePreview } from "@/data/callMarker";
import { t } from "@/i18n";
import { ChannelIcon, channelLabel, formatRelative, PickerList, StatusBadge } from "@/ui";
import { useDebounced } from "../useDebounced";
import styles from "./Dialogs.module.css";

interface ConversationPickerProps {
  /** The ID of the conversation not to offer. */
  except: string;
  /** The list's parameters until the user searches. */
  suggest: { customer?: string; status?: string; sort?: "updated" };
  value?: Conversation;
  onChange: (conversation?: Conversation) => void;
}

/** Chooses a conversation by searching for it. Merged ones are left out. */
export function ConversationPicker({ except, suggest, value, onChange }: ConversationPickerProps) {
  const [input, setInput] = useState("");
  const text = useDebounced(input.trim());
  const query = { ...(text ? { text } : suggest), limit: 20, count: false };
  const { data, error, isPending } = useQuery({
    queryKey: [...keys.lists, "picker", query],
    queryFn: ({ signal }) => unwrap(api.GET("/v1/conversations", { params: { query }, signal })),
    placeholderData: keepPreviousData,
  });
  const candidates = data?.conversations.filter((one) => one.conversation !== except && !one.merged_into) ?? [];
  const label = t("conversation.merge.search");
  return (
    <div className={styles.list}>
      <PickerList
        label={label}
        placeholder={label}
        onSearch={setInput}
        selected={value ? [value.conversation] : []}
        onSelect={(id) => onChange(candidates.find((one) => one.conversation === id))}
        emptyText={error ? errorMessage(error) : t(isPending ? "common.loading" : "conversation.merge.empty")}
        items={candidates.map((one) => ({
          id: one.conversation,
          label: `#${one.number} ${one.subject ?? describePreview(one.preview) ?? channelLabel(one.channel)}`,
          description: `${customerName(one)} · ${formatRelative(one.started_at_ms)}`,
          leading: <ChannelIcon channel={one.channel} />,
          trailing: one.status && <StatusBadge status={one.status} spam={one.spam} deleted={one.deleted} />,
        }))}
      />
    </div>
  );
}
