import type { Schemas } from "@kaiwa/sdk";
import { Stat, Stats } from "@/charts/Stat";
import { useNames } from "@/data";
import { t } from "@/i18n";
import { formatNumber, Table } from "@/ui";
import { RatingBadge, ScoreBadge } from "./badges";
import { formatScore, formatShare } from "./model";
import styles from "./Quality.module.css";

/** The answers of a closed calibration, side by side. */
export function Comparison({
  calibration,
  scorecard,
  result,
}: Schemas["CalibrationDetails"] & { result: Schemas["CalibrationResult"] }) {
  const { agentName } = useNames();
  const columns = calibration.participants.flatMap(({ reviewer, evaluation }) =>
    evaluation ? { reviewer, ...evaluation } : [],
  );
  return (
    <>
      <div className={styles.scoreHeader}>
        <h2>{scorecard.title}</h2>
      </div>
      <Stats>
        <Stat
          label={t("quality.agreement")}
          value={formatShare(result.agreement)}
          definition={t("quality.agreement.hint")}
        />
        <Stat label={t("quality.mean")} value={formatScore(result.mean_percent)} />
        <Stat
          label={t("quality.spread")}
          value={t("quality.points", { points: formatNumber(result.spread_points, { maximumFractionDigits: 1 }) })}
          definition={t("quality.spread.hint")}
        />
      </Stats>
      <Table label={t("quality.comparison")} className={styles.comparison}>
        <thead>
          <tr>
            <th scope="col">{t("quality.question")}</th>
            {columns.map(({ reviewer }) => (
              <th key={reviewer} scope="col">
                {agentName(reviewer)}
              </th>
            ))}
            <th scope="col">{t("quality.agreement")}</th>
          </tr>
        </thead>
        <tbody>
          {[...scorecard.questions.entries()].map(([index, question]) => (
            <tr key={index} className={result.question_agreement[index] === 1 ? undefined : styles.differs}>
              <th scope="row">{question.text}</th>
              {columns.map(({ reviewer, answers }) => (
                <td key={reviewer}>
                  <RatingBadge question={question} rating={answers[index]?.rating} />
                  <p dir="auto" className={styles.muted}>
                    {answers[index]?.comment}
                  </p>
                </td>
              ))}
              <td>{formatShare(result.question_agreement[index] ?? 0)}</td>
            </tr>
          ))}
          <tr>
            <th scope="row">{t("quality.score")}</th>
            {columns.map(({ reviewer, score, comment }) => (
              <td key={reviewer}>
                <ScoreBadge score={score} />
                <p dir="auto" className={styles.muted}>
                  {comment}
                </p>
              </td>
            ))}
            <td />
          </tr>
        </tbody>
      </Table>
    </>
  );
}
