import { useQuery } from "@tanstack/react-query";
import { CircleCheck, Star } from "lucide-react";
import { useState } from "react";
import { Link } from "react-aria-components";
import { api, customerName, serverNow, unwrap, useSession } from "@/data";
import { describePreview } from "@/data/callMarker";
import { t } from "@/i18n";
import {
  Avatar,
  Badge,
  Dialog,
  EmptyState,
  ErrorState,
  formatDuration,
  formatNumber,
  RelativeTime,
  Skeleton,
  SkeletonRows,
  Tab,
  TabList,
  TabPanel,
  Tabs,
} from "@/ui";
import styles from "./PerformanceDialog.module.css";

const PERIOD_DAYS = [1, 7, 30];
const NO_VALUE = "–";

/** The user's own metrics and resolved conversations. In training mode, this is the trainee's result. */
export function PerformanceDialog({ onClose }: { onClose: () => void }) {
  const [today] = useState(() => new Date(serverNow()));
  return (
    <Dialog title={t("agent.performance.title")} isOpen onOpenChange={onClose}>
      <Tabs>
        <TabList aria-label={t("agent.performance.period")}>
          {PERIOD_DAYS.map((days) => (
            <Tab key={days} id={days}>
              {t("agent.performance.days", { days })}
            </Tab>
          ))}
        </TabList>
        {PERIOD_DAYS.map((days) => {
          const from = new Date(today.getFullYear(), today.getMonth(), today.getDate() - days + 1).getTime();
          return (
            <TabPanel key={days} id={days}>
              <Metrics from={from} />
              <h3 className={styles.heading}>{t("agent.performance.resolved")}</h3>
              <Resolved from={from} onOpen={onClose} />
            </TabPanel>
          );
        })}
      </Tabs>
    </Dialog>
  );
}

function Metrics({ from }: { from: number }) {
  const { agent } = useSession();
  const { data, error, refetch } = useQuery({
    queryKey: ["performance", "metrics", from],
    queryFn: () =>
      unwrap(api.GET("/v1/reports", { params: { query: { agent, from_ms: from, until_ms: serverNow() + 60_000 } } })),
    staleTime: 0,
  });
  if (error) return <ErrorState compact error={error} onRetry={refetch} />;
  const row = typeof data === "object" ? data.rows[0] : undefined;
  const duration = (ms?: number | null) => (ms == null ? NO_VALUE : formatDuration(ms));
  const metrics = [
    ["handled", formatNumber(row?.handled ?? 0)],
    ["firstResponse", duration(row?.first_reply_ms)],
    ["handleTime", duration(row?.average_handling_time_ms)],
    ["rating", row?.ratings ? t("agent.performance.stars", { rating: row.rating_sum / row.ratings }) : NO_VALUE],
    ["acceptance", row?.offer_acceptance == null ? NO_VALUE : formatNumber(row.offer_acceptance, { style: "percent" })],
    ["transfers", formatNumber(row ? row.transferred_cold + row.transferred_warm : 0)],
  ] as const;
  return (
    <dl className={styles.metrics}>
      {metrics.map(([name, value]) => (
        <div key={name}>
          <dt>{t(`agent.performance.${name}`)}</dt>
          <dd>{data ? value : <Skeleton width={48} height={28} />}</dd>
        </div>
      ))}
    </dl>
  );
}

function Resolved({ from, onOpen }: { from: number; onOpen: () => void }) {
  const query = {
    assignee: "me",
    status: "resolved",
    sort: "updated",
    order: "desc",
    count: false,
    limit: 50,
  } as const;
  const { data, error, refetch } = useQuery({
    queryKey: ["performance", "resolved"],
    queryFn: () => unwrap(api.GET("/v1/conversations", { params: { query } })),
    select: ({ conversations }) => conversations.filter(({ updated_at_ms }) => (updated_at_ms ?? 0) >= from),
    staleTime: 0,
  });
  if (error) return <ErrorState compact error={error} onRetry={refetch} />;
  if (!data) return <SkeletonRows count={2} />;
  if (!data.length) return <EmptyState compact icon={CircleCheck} title={t("agent.performance.empty")} />;
  return (
    <ul className={styles.list}>
      {data.map((conversation) => (
        <li key={conversation.conversation}>
          <Link className={styles.row} href={`/conversations/${conversation.number}`} onPress={onOpen}>
            <Avatar size="sm" name={customerName(conversation)} />
            <span className="truncate">
              <strong>{customerName(conversation)}</strong>{" "}
              {conversation.subject ?? describePreview(conversation.preview)}
            </span>
            {conversation.rating && (
              <Badge icon={Star}>{t("agent.performance.stars", { rating: conversation.rating })}</Badge>
            )}
            <RelativeTime compact at={conversation.updated_at_ms ?? conversation.started_at_ms} />
          </Link>
        </li>
      ))}
    </ul>
  );
}
