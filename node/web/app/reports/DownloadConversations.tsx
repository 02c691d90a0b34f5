import type { paths } from "@kaiwa/sdk";
import { api, unwrap, useNames } from "@/data";
import { t } from "@/i18n";
import { channelLabel, humanize, statusLabel, toast } from "@/ui";
import type { Listed } from "./ConversationList";
import { DownloadButton, spreadsheetTime } from "./DownloadButton";
import type { Metric } from "./model";

const PATH = "/v1/reports/conversations";

interface DownloadConversationsProps {
  query: paths[typeof PATH]["get"]["parameters"]["query"];
  /** Adds a column with what each conversation contributes to this metric. */
  metric?: Metric;
}

/** Downloads the conversations behind a number, with their ratings and comments. */
export function DownloadConversations({ query, metric }: DownloadConversationsProps) {
  const { agentName, queueName } = useNames();
  async function fetchPage(cursor?: string) {
    const page = await unwrap(api.GET(PATH, { params: { query: { ...query, cursor, export: true } } }));
    if (page.incomplete && !cursor) toast.error(t("reports.incomplete"));
    return { rows: page.conversations, next: page.next_cursor };
  }
  function toTable(rows: Listed[]): string[][] {
    const time = spreadsheetTime(query.time_zone ?? undefined);
    const questions = [...new Set(rows.flatMap(({ comments }) => Object.keys(comments)))];
    const isDuration = metric?.unit === "duration";
    const valued = metric && metric.unit !== "count" ? [metric.label] : [];
    const headings = [
      ...t("reports.download.columns").split(","),
      ...valued.map((label) => (isDuration ? t("reports.download.seconds", { label }) : label)),
      ...questions.map((question) => (question === "comment" ? t("reports.comments") : humanize(question))),
    ];
    const cells = rows.map((row) => [
      String(row.number),
      `${location.origin}/conversations/${row.number}`,
      row.title ?? "",
      row.contact_name ?? "",
      channelLabel(row.channel),
      statusLabel(row.status),
      (row.queue && queueName(row.queue)) ?? "",
      (row.assignee && agentName(row.assignee)) ?? "",
      time(row.started_at_ms),
      String(row.rating ?? ""),
      String(row.nps ?? ""),
      ...valued.map(() => String(isDuration ? Math.round(row.value / 1000) : row.value)),
      ...questions.map((question) => row.comments[question] ?? ""),
    ]);
    return [headings, ...cells];
  }
  return <DownloadButton name={`${query.metric}_${query.from}_${query.to}`} fetchPage={fetchPage} toTable={toTable} />;
}
