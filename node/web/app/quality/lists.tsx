import type { Schemas } from "@kaiwa/sdk";
import type { InfiniteData, UseInfiniteQueryResult } from "@tanstack/react-query";
import { useNavigate } from "@tanstack/react-router";
import type { ReactNode } from "react";
import { useNames } from "@/data";
import { AgentField, type Column, ItemTable, Loaded, usePageLocation } from "@/forms";
import { t } from "@/i18n";
import { LoadMore } from "@/reports/LoadMore";
import { ChannelIcon, EmptyState, formatDateTime } from "@/ui";
import styles from "./Quality.module.css";

/** Returns the list's agent filter and selected conversation, and URLs that keep the filter. */
export function useListLocation() {
  const { base, segments, search } = usePageLocation();
  const query = search.size ? `?${search}` : "";
  return {
    agent: search.get("agent") ?? undefined,
    selected: segments[0],
    listPath: base + query,
    itemPath: (id: string) => `${base}/${id}${query}`,
  };
}

export function AgentFilter() {
  const { base } = usePageLocation();
  const navigate = useNavigate();
  return (
    <div className={styles.filter}>
      <AgentField
        isOptional
        isLabelHidden
        label={t("quality.agent")}
        placeholder={t("quality.allAgents")}
        value={useListLocation().agent}
        onChange={(agent) => navigate({ href: agent ? `${base}?agent=${agent}` : base, replace: true })}
      />
    </div>
  );
}

interface ConversationTableProps<Page, Row> {
  result: UseInfiniteQueryResult<InfiniteData<Page>>;
  rowsOf: (page: Page) => Row[];
  /** The text after a conversation's number. Defaults to its queue. */
  describe?: (row: Row) => string;
  hidesAgent?: boolean;
  columns: Column<Row>[];
  empty: { title: string; description: string; action?: ReactNode };
}

/** A paged list whose rows each lead to one conversation. */
export function ConversationTable<Page, Row extends { conversation: Schemas["ReviewedConversation"] }>(
  props: ConversationTableProps<Page, Row>,
) {
  const { result, rowsOf, describe } = props;
  const { title, icon } = usePageLocation();
  const { itemPath } = useListLocation();
  const { agentName, queueName } = useNames();
  const agent: Column<Row> = { label: t("quality.agent"), cell: (row) => agentName(row.conversation.agent) };
  const columns: Column<Row>[] = [
    {
      label: t("quality.conversation"),
      cell: (row) => (
        <span className={styles.subject}>
          <ChannelIcon channel={row.conversation.channel} />#{row.conversation.number}{" "}
          <bdi className="truncate">{describe?.(row) || queueName(row.conversation.queue)}</bdi>
        </span>
      ),
    },
    ...(props.hidesAgent ? [] : [agent]),
    { label: t("quality.started"), cell: (row) => formatDateTime(row.conversation.started_at_ms), isSecondary: true },
    ...props.columns,
  ];
  return (
    <Loaded query={result}>
      {({ pages }) => (
        <>
          <ItemTable
            label={title}
            items={pages.flatMap(rowsOf)}
            rowKey={(row) => row.conversation.id}
            href={(row) => itemPath(row.conversation.id)}
            columns={columns}
            empty={result.hasNextPage ? t("quality.noneRecent") : <EmptyState icon={icon} {...props.empty} />}
          />
          <LoadMore result={result} />
        </>
      )}
    </Loaded>
  );
}
