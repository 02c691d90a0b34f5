import type { Schemas } from "@kaiwa/sdk";
import { MessageSquarePlus } from "lucide-react";
import { useState } from "react";
import { RadioButton, RadioField, RadioGroup } from "react-aria-components";
import { t } from "@/i18n";
import { Badge, IconButton, TextField } from "@/ui";
import { RatingBadge, ScoreBadge } from "./badges";
import {
  type Answer,
  DEFAULT_PASSING_SCORE,
  formatScore,
  formatShare,
  type Question,
  ratingLabel,
  ratingsOf,
  type Score,
  type Scorecard,
  shareOf,
} from "./model";
import styles from "./Quality.module.css";

export function ScoreHeader({ scorecard, score }: { scorecard: Scorecard; score?: Score }) {
  return (
    <div className={styles.scoreHeader}>
      <div>
        <h2>{scorecard.title || t("quality.scorecard")}</h2>
        <p className={styles.muted}>
          {t("quality.passesAt", { score: formatScore(scorecard.passing_score ?? DEFAULT_PASSING_SCORE) })}
        </p>
      </div>
      <output aria-label={t("quality.score")}>
        {score && <ScoreBadge showsVerdict score={score} />}
        <strong>{score ? formatScore(score.percent) : "–"}</strong>
      </output>
    </div>
  );
}

function QuestionTitle({ question, questions }: { question: Question; questions: Question[] }) {
  const share = shareOf(question, questions);
  return (
    <div className={styles.questionTitle}>
      <h3>{question.text || t("quality.question")}</h3>
      {question.critical && <Badge tone="warning">{t("quality.critical")}</Badge>}
      {share > 0 && <span className={styles.muted}>{t("quality.weightShare", { share: formatShare(share) })}</span>}
    </div>
  );
}

interface AnswerFieldProps {
  question: Question;
  answer: Answer;
  onChange: (answer: Answer) => void;
  isMissing: boolean;
}

function AnswerField({ question, answer, onChange, isMissing }: AnswerFieldProps) {
  const [startedWithComment] = useState(Boolean(answer.comment));
  const [hasComment, setHasComment] = useState(startedWithComment);
  const ratings = [...ratingsOf(question), ...(question.allow_not_applicable ? [null] : [])];
  return (
    <>
      <div className={styles.row}>
        <RadioGroup
          aria-label={question.text || t("quality.question")}
          orientation="horizontal"
          validationBehavior="aria"
          isInvalid={isMissing}
          className={styles.ratings}
          value={answer.rating === undefined ? null : String(answer.rating)}
          onChange={(value) => onChange({ ...answer, rating: ratings.find((rating) => String(rating) === value) })}
        >
          {ratings.map((rating) => (
            <RadioField key={String(rating)} value={String(rating)}>
              <RadioButton className={styles.rating}>{ratingLabel(question, rating)}</RadioButton>
            </RadioField>
          ))}
        </RadioGroup>
        {!hasComment && (
          <IconButton icon={MessageSquarePlus} label={t("quality.addComment")} onPress={() => setHasComment(true)} />
        )}
      </div>
      {isMissing && <p className={styles.error}>{t("quality.chooseAnswer")}</p>}
      {hasComment && (
        <TextField
          multiline
          rows={2}
          maxLength={1000}
          autoFocus={!startedWithComment}
          aria-label={t("quality.commentOn", { question: question.text })}
          value={answer.comment ?? ""}
          onChange={(comment) => onChange({ ...answer, comment })}
        />
      )}
    </>
  );
}

interface AnswerFieldsProps {
  questions: Question[];
  answers: Answer[];
  onChange: (answers: Answer[]) => void;
  marksMissing?: boolean;
}

export function AnswerFields({ questions, answers, onChange, marksMissing = false }: AnswerFieldsProps) {
  const all = questions.map((_, index) => answers[index] ?? {});
  return (
    <ol className={styles.questions}>
      {[...questions.entries()].map(([index, question]) => (
        <li key={index}>
          <QuestionTitle question={question} questions={questions} />
          {question.guidance && <p className={styles.muted}>{question.guidance}</p>}
          <AnswerField
            question={question}
            answer={all[index] ?? {}}
            isMissing={marksMissing && all[index]?.rating === undefined}
            onChange={(answer) => onChange(all.with(index, answer))}
          />
        </li>
      ))}
    </ol>
  );
}

/** A completed scorecard, read-only. */
export function Answers({
  questions,
  evaluation,
}: {
  questions: Question[];
  evaluation: Schemas["QualityEvaluation"];
}) {
  return (
    <>
      {evaluation.comment && (
        <p dir="auto" className={styles.comment}>
          {evaluation.comment}
        </p>
      )}
      <ol className={styles.questions}>
        {[...questions.entries()].map(([index, question]) => (
          <li key={index}>
            <QuestionTitle question={question} questions={questions} />
            <div className={styles.answer}>
              <RatingBadge question={question} rating={evaluation.answers[index]?.rating} />
              <p dir="auto">{evaluation.answers[index]?.comment}</p>
            </div>
          </li>
        ))}
      </ol>
    </>
  );
}
