import type { Schemas } from "@kaiwa/sdk";
import { api, unwrap, useNames } from "@/data";
import { t } from "@/i18n";
import { DownloadButton, spreadsheetTime } from "@/reports/DownloadButton";

type Filter = { status?: Schemas["ReviewStatus"]; agent?: string };

/** Downloads a list of reviews, with each question's rating and comment. */
export function DownloadReviews({ filter }: { filter: Filter }) {
  const { agentName } = useNames();
  async function fetchPage(cursor?: string) {
    const query = { ...filter, cursor, export: true };
    const page = await unwrap(api.GET("/v1/quality/reviews", { params: { query } }));
    return { rows: page.reviews, next: page.next_cursor };
  }
  function toTable(reviews: Schemas["ReviewSummary"][]): string[][] {
    const time = spreadsheetTime();
    // Scorecards that ask the same question share its columns.
    const questions = [...new Set(reviews.flatMap(({ details }) => details?.questions ?? []))];
    const headings = [
      ...t("quality.export.columns").split(","),
      ...questions.flatMap((question) => [question, t("quality.commentOn", { question })]),
    ];
    const cells = reviews.map(({ conversation, reviewer, status, score, details }) => [
      String(conversation.number),
      `${location.origin}/quality/reviews/${conversation.id}`,
      agentName(conversation.agent) ?? "",
      agentName(reviewer) ?? "",
      time(conversation.started_at_ms),
      details ? time(details.submitted_at_ms) : "",
      t(`quality.status.${status}`),
      String(score?.percent ?? ""),
      score
        ? t(score.critical_failure ? "quality.criticalFailure" : score.passed ? "quality.passed" : "quality.failed")
        : "",
      details?.evaluation.comment ?? "",
      ...questions.flatMap((question) => {
        const answer = details?.evaluation.answers[details.questions.indexOf(question)];
        return answer ? [String(answer.rating ?? t("quality.notApplicable")), answer.comment ?? ""] : ["", ""];
      }),
    ]);
    return [headings, ...cells];
  }
  return <DownloadButton name="reviews" fetchPage={fetchPage} toTable={toTable} />;
}
