import { Star } from "lucide-react";
import { useState } from "react";
import { t } from "@/i18n";
import { Badge, humanize, Panel, Select } from "@/ui";
import { ConversationList, type Listed } from "./ConversationList";
import { DownloadConversations } from "./DownloadConversations";
import { useReportConversations } from "./queries";
import { RatingExclusion } from "./RatingExclusion";
import styles from "./Reports.module.css";
import { useReportUrl } from "./useReportUrl";

const METRICS = ["comments", "negative_comments", "positive_comments"] as const;

export function Scores({ rating, nps }: Pick<Listed, "rating" | "nps">) {
  return (
    <>
      {rating != null && <Badge icon={Star} tone={rating >= 4 ? "success" : "danger"}>{`${rating}/5`}</Badge>}
      {nps != null && <Badge tone={nps >= 9 ? "success" : nps <= 6 ? "danger" : "neutral"}>{`NPS ${nps}`}</Badge>}
    </>
  );
}

export function Answers({ comments }: Pick<Listed, "comments">) {
  return Object.entries(comments).map(([question, text]) => (
    <p key={question} className={styles.comment}>
      {question !== "comment" && <span className={styles.muted}>{humanize(question)}: </span>}
      <bdi>{text}</bdi>
    </p>
  ));
}

export function Comments() {
  const [metric, setMetric] = useState<(typeof METRICS)[number]>("comments");
  const { query, timeZone } = useReportUrl();
  const result = useReportConversations({ ...query, metric, limit: 20 });
  const items = METRICS.map((id) => ({ id, label: t(`reports.show.${id}`) }));
  return (
    <Panel
      title={t("reports.comments")}
      meta={result.data?.pages[0]?.total}
      action={
        <div className={styles.actions}>
          <Select size="sm" aria-label={t("reports.show")} items={items} value={metric} onChange={setMetric} />
          <DownloadConversations query={{ ...query, metric }} />
        </div>
      }
    >
      <ConversationList
        result={result}
        timeZone={timeZone}
        emptyTitle={t("reports.comments.empty")}
        renderText={(one) => <Answers {...one} />}
        renderValue={(one) => <Scores {...one} />}
        renderAction={(one) => <RatingExclusion conversation={one} />}
      />
    </Panel>
  );
}
