import { useMutation } from "@tanstack/react-query";
import { type ReactNode, useRef, useState } from "react";
import { flushSync } from "react-dom";
import { ApiError } from "@/data";
import { SaveBar } from "@/forms";
import { t } from "@/i18n";
import { TextField } from "@/ui";
import { type Answer, previewScore, type Scorecard } from "./model";
import styles from "./Quality.module.css";
import { AnswerFields, ScoreHeader } from "./Questions";

export interface Draft {
  answers: Answer[];
  comment: string;
}

const BLANK: Draft = { answers: [], comment: "" };

interface EvaluationFormProps {
  scorecard: Scorecard;
  initial?: Draft | null;
  commentLabel: string;
  commentHint: string;
  isCommentRequired?: boolean;
  submitLabel: string;
  onSubmit: (draft: Draft) => Promise<unknown>;
  /** Also called by the Reload button after a conflict. */
  onDiscard: () => unknown;
  /** Content between the score and the questions. */
  children?: (isDirty: boolean) => ReactNode;
}

/** A scorecard to fill in, with its running score. */
export function EvaluationForm(props: EvaluationFormProps) {
  const { scorecard } = props;
  const root = useRef<HTMLDivElement>(null);
  const [edited, setEdited] = useState<Draft>();
  const [wasTried, setTried] = useState(false);
  const submit = useMutation({ mutationFn: props.onSubmit });
  const { answers, comment } = edited ?? props.initial ?? BLANK;
  const score = previewScore(scorecard, answers);
  const missing = scorecard.questions.filter((_, index) => answers[index]?.rating === undefined).length;
  const lacksComment = props.isCommentRequired && !comment.trim();
  const problem = missing ? t("quality.unanswered", { count: missing }) : !score && t("quality.nothingApplies");
  const isConflict = submit.error instanceof ApiError && submit.error.code === "stale_version";

  function save() {
    flushSync(() => setTried(true));
    if (problem || lacksComment)
      root.current?.querySelector<HTMLElement>("[data-invalid] :is(input, textarea)")?.focus();
    else if (!submit.isPending) submit.mutate({ answers, comment });
  }
  function discard() {
    setEdited(undefined);
    setTried(false);
    submit.reset();
    props.onDiscard();
  }

  return (
    <div ref={root} className={styles.stack}>
      <ScoreHeader scorecard={scorecard} score={score} />
      {props.children?.(Boolean(edited))}
      <AnswerFields
        questions={scorecard.questions}
        answers={answers}
        marksMissing={wasTried}
        onChange={(answers) => setEdited({ answers, comment })}
      />
      <TextField
        multiline
        rows={3}
        maxLength={4000}
        label={props.commentLabel}
        description={props.commentHint}
        errorMessage={wasTried && lacksComment ? t("settings.required") : undefined}
        value={comment}
        onChange={(comment) => setEdited({ answers, comment })}
      />
      <SaveBar
        isNew
        isDirty={Boolean(edited)}
        isPending={submit.isPending}
        saveLabel={props.submitLabel}
        error={(wasTried && problem) || submit.error}
        conflict={isConflict ? { onReload: discard } : undefined}
        onSave={save}
        onDiscard={discard}
      />
    </div>
  );
}
