import { SettingsPage } from "@/forms";
import { t } from "@/i18n";
import { Banner } from "@/ui";
import { ReviewStatusBadge, ScoreBadge } from "./badges";
import { AgentFilter, ConversationTable, useListLocation } from "./lists";
import { useReviewable } from "./queries";
import { ReviewScreen } from "./ReviewScreen";

function ReviewableList() {
  const result = useReviewable(useListLocation().agent);
  return (
    <SettingsPage wide>
      <AgentFilter />
      {result.data?.pages.some(({ incomplete }) => incomplete) && (
        <Banner tone="warning">{t("quality.incomplete")}</Banner>
      )}
      <ConversationTable
        result={result}
        rowsOf={(page) => page.conversations}
        describe={({ contact_name, title }) => [contact_name, title].filter(Boolean).join(" · ")}
        columns={[
          {
            label: t("quality.csat"),
            cell: ({ rating }) => (rating ? t("quality.outOfFive", { rating }) : "–"),
            isSecondary: true,
          },
          {
            label: t("quality.score"),
            cell: ({ review }) =>
              review?.score ? (
                <ScoreBadge score={review.score} />
              ) : review ? (
                <ReviewStatusBadge status={review.status} />
              ) : (
                "–"
              ),
            isCompact: true,
          },
        ]}
        empty={{ title: t("quality.empty.conversations"), description: t("quality.empty.conversations.hint") }}
      />
    </SettingsPage>
  );
}

/** The resolved conversations, from which a reviewer picks by hand. */
export function ConversationsPage() {
  const { selected } = useListLocation();
  return selected ? <ReviewScreen key={selected} id={selected} /> : <ReviewableList />;
}
