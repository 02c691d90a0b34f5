import type { Schemas } from "@kaiwa/sdk";
import { ChartColumn } from "lucide-react";
import { useCan, useNames, useSession } from "@/data";
import { type Column, SettingsPage } from "@/forms";
import { t } from "@/i18n";
import { LinkButton } from "@/ui";
import { ReviewStatusBadge, ScoreBadge } from "./badges";
import { DownloadReviews } from "./DownloadReviews";
import { AgentFilter, ConversationTable, useListLocation } from "./lists";
import { useReviews } from "./queries";
import { ReviewScreen } from "./ReviewScreen";

const STATUSES = { queue: "queued", disputes: "disputed", reviews: undefined, mine: undefined } as const;
type Props = { list: keyof typeof STATUSES };

function ReviewList({ list }: Props) {
  const me = useSession().agent;
  const { agent } = useListLocation();
  const { agentName } = useNames();
  const showsReport = useCan("reports:read") && list === "reviews";
  const filter = { status: STATUSES[list], agent: list === "mine" ? me : agent };
  const result = useReviews(filter);
  const columns: Column<Schemas["ReviewSummary"]>[] =
    list === "queue"
      ? [{ label: t("quality.rule"), cell: ({ rule }) => rule }]
      : [
          { label: t("quality.reviewer"), cell: ({ reviewer }) => agentName(reviewer), isSecondary: true },
          {
            label: t("quality.status"),
            cell: ({ status }) => <ReviewStatusBadge status={status} />,
            isSecondary: list !== "mine",
          },
          { label: t("quality.score"), cell: ({ score }) => score && <ScoreBadge score={score} />, isCompact: true },
        ];
  const report = (
    <LinkButton icon={ChartColumn} href={`/reports/quality${agent ? `?agent=${agent}` : ""}`}>
      {t("quality.openReport")}
    </LinkButton>
  );
  const pick = (list === "queue" || list === "reviews") && (
    <LinkButton href="/quality/conversations">{t("quality.pick")}</LinkButton>
  );
  return (
    <SettingsPage
      wide
      actions={
        list !== "queue" && (
          <>
            {showsReport && report}
            <DownloadReviews filter={filter} />
          </>
        )
      }
    >
      {list !== "mine" && <AgentFilter />}
      <ConversationTable
        result={result}
        rowsOf={(page) => page.reviews}
        hidesAgent={list === "mine"}
        columns={columns}
        empty={{ title: t(`quality.empty.${list}`), description: t(`quality.empty.${list}.hint`), action: pick }}
      />
    </SettingsPage>
  );
}

export function ReviewsPage({ list }: Props) {
  const { selected } = useListLocation();
  return selected ? (
    <ReviewScreen key={selected} id={selected} offersNext={list === "queue"} />
  ) : (
    <ReviewList list={list} />
  );
}
