import type { Schemas } from "@kaiwa/sdk";
import { t } from "@/i18n";
import { formatNumber } from "@/ui";

export type Scorecard = Schemas["Scorecard"];
export type Question = Schemas["ScorecardQuestion"];
/** `rating` is `null` for "not applicable", and missing while the question is unanswered. */
export type Answer = Schemas["ScorecardAnswer"];
export type Score = Schemas["QualityScore"];

export const DEFAULT_PASSING_SCORE = 80;
export const SCALES = ["yes_no", "yes_partly_no", "five_point"] as const;

/** The ratings of each scale, in display order. */
const RATINGS = { yes_no: [1, 0], yes_partly_no: [2, 1, 0], five_point: [1, 2, 3, 4, 5] };

export const ratingsOf = ({ scale = "yes_no" }: Question) => RATINGS[scale];
export const weightOf = ({ weight = 1 }: Question) => weight;
export const formatShare = (share: number) => formatNumber(share, { style: "percent" });
export const formatScore = (percent: number) =>
  formatNumber(percent / 100, { style: "percent", maximumFractionDigits: 1 });

/** Returns a question's part of the score if all questions apply, from 0 to 1. */
export function shareOf(question: Question, questions: Question[]): number {
  const total = questions.reduce((sum, other) => sum + weightOf(other), 0);
  return total && weightOf(question) / total;
}

/** Returns the part of a question's weight that a rating earns, from 0 to 1. */
export function creditOf(question: Question, rating: number): number {
  const ratings = ratingsOf(question);
  return (rating - Math.min(...ratings)) / (ratings.length - 1);
}

export function ratingLabel(question: Question, rating: Answer["rating"]): string {
  if (rating == null) return t("quality.notApplicable");
  if (question.scale === "five_point") return String(rating);
  return t(rating === 0 ? "common.no" : creditOf(question, rating) === 1 ? "common.yes" : "quality.partly");
}

/** Previews the score of the answers so far. The server computes the real one in `node/features/quality/src/evaluation.rs`. */
export function previewScore(
  { questions, passing_score = DEFAULT_PASSING_SCORE }: Scorecard,
  answers: Answer[],
): Score | undefined {
  let [earned, possible] = [0, 0];
  for (const [index, question] of questions.entries()) {
    const rating = answers[index]?.rating;
    if (rating == null) continue;
    const credit = creditOf(question, rating);
    if (question.critical && credit === 0) return { percent: 0, passed: false, critical_failure: true };
    earned += credit * weightOf(question);
    possible += weightOf(question);
  }
  if (!possible) return undefined;
  const percent = Math.round((1000 * earned) / possible) / 10;
  return { percent, passed: percent >= passing_score, critical_failure: false };
}
