import type { Schemas } from "@kaiwa/sdk";
import { Check, TriangleAlert, X } from "lucide-react";
import { t } from "@/i18n";
import { Badge } from "@/ui";
import { type Answer, creditOf, formatScore, type Question, ratingLabel, type Score } from "./model";

const STATUS_TONES = {
  queued: "neutral",
  submitted: "info",
  acknowledged: "neutral",
  disputed: "warning",
  resolved: "neutral",
} as const;

export function ReviewStatusBadge({ status }: { status: Schemas["ReviewStatus"] }) {
  return <Badge tone={STATUS_TONES[status]}>{t(`quality.status.${status}`)}</Badge>;
}

/** A score, or with `showsVerdict` whether it passes. */
export function ScoreBadge({ score, showsVerdict }: { score: Score; showsVerdict?: boolean }) {
  const { percent, passed, critical_failure } = score;
  const verdict = t(critical_failure ? "quality.criticalFailure" : passed ? "quality.passed" : "quality.failed");
  return (
    <Badge tone={passed ? "success" : "danger"} icon={critical_failure ? TriangleAlert : passed ? Check : X}>
      {showsVerdict ? verdict : formatScore(percent)}
    </Badge>
  );
}

export function RatingBadge({ question, rating }: { question: Question; rating: Answer["rating"] }) {
  if (rating == null) return <Badge>{t("quality.notApplicable")}</Badge>;
  const credit = creditOf(question, rating);
  return (
    <Badge tone={credit > 0.5 ? "success" : credit < 0.5 ? "danger" : "warning"}>
      {question.scale === "five_point" ? t("quality.outOfFive", { rating }) : ratingLabel(question, rating)}
    </Badge>
  );
}
