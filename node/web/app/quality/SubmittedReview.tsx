import type { Schemas } from "@kaiwa/sdk";
import { useMutation } from "@tanstack/react-query";
import { Check, Flag, Pencil } from "lucide-react";
import { useState } from "react";
import { api, errorMessage, unwrap, useNames } from "@/data";
import { Actions } from "@/forms";
import { t } from "@/i18n";
import { Avatar, Banner, Button, Dialog, RelativeTime, TextField } from "@/ui";
import { type Draft, EvaluationForm } from "./EvaluationForm";
import { formatScore } from "./model";
import styles from "./Quality.module.css";
import { Answers, ScoreHeader } from "./Questions";
import { about, cacheReview } from "./queries";

type Step = Schemas["ReviewStep"];

function scoreChange({ score, status }: Step, previous?: Step): string | undefined {
  if (score && previous?.score && score.percent !== previous.score.percent) {
    return t("quality.scoreChanged", { from: formatScore(previous.score.percent), to: formatScore(score.percent) });
  }
  return status === "resolved" ? t("quality.scoreUpheld") : undefined;
}

function History({ steps }: { steps: Step[] }) {
  const { agentName } = useNames();
  return (
    <ol aria-label={t("quality.history")} className={styles.history}>
      {[...steps.entries()].map(([index, step]) => (
        <li key={index}>
          <Avatar name={agentName(step.by)} size="xs" />
          <div>
            <p className={styles.muted}>
              {t("quality.step", {
                name: agentName(step.by),
                step: index && step.status === "submitted" ? "edited" : step.status,
              })}
              {" · "}
              <RelativeTime at={step.at_ms} />
            </p>
            <p dir="auto">{step.comment}</p>
            <strong>{scoreChange(step, steps[index - 1])}</strong>
          </div>
        </li>
      ))}
    </ol>
  );
}

interface ResponseDialogProps {
  action: "acknowledge" | "dispute";
  details: Schemas["ReviewDetails"];
  onClose: () => void;
}

function ResponseDialog({ action, details: { review, version }, onClose }: ResponseDialogProps) {
  const [comment, setComment] = useState("");
  const send = useMutation({
    mutationFn: () =>
      unwrap(
        api.POST(`/v1/quality/reviews/{conversation}/${action}`, {
          ...about(review.conversation.id),
          body: { version, comment },
        }),
      ),
    onSuccess: cacheReview,
  });
  return (
    <Dialog
      isOpen
      title={t(`quality.${action}.title`)}
      description={t(`quality.${action}.hint`)}
      onOpenChange={onClose}
      onSubmit={() => send.mutate()}
      footer={
        <>
          <Button onPress={onClose}>{t("common.cancel")}</Button>
          <Button type="submit" variant="primary" isPending={send.isPending}>
            {t(`quality.${action}`)}
          </Button>
        </>
      }
    >
      <TextField
        multiline
        autoFocus
        rows={4}
        maxLength={4000}
        isRequired={action === "dispute"}
        label={t(`quality.${action}.comment`)}
        value={comment}
        onChange={setComment}
      />
      {send.error && <Banner tone="danger">{errorMessage(send.error)}</Banner>}
    </Dialog>
  );
}

/** A scored review with its history, and what the user can do about it. Key it by the review's version. */
export function SubmittedReview({ details, reload }: { details: Schemas["ReviewDetails"]; reload: () => unknown }) {
  const [action, setAction] = useState<Schemas["ReviewAction"]>();
  const { review, scorecard, version, actions } = details;
  const { evaluation, scorecard: scorecardId } = review;
  if (!scorecard || !scorecardId || !evaluation) return null;
  const options = about(review.conversation.id);
  const history = <History steps={review.history} />;
  const edit = (draft: Draft) =>
    unwrap(
      api.PUT("/v1/quality/reviews/{conversation}", {
        ...options,
        body: { ...draft, version, scorecard: scorecardId },
      }),
    );
  const resolve = (draft: Draft) =>
    unwrap(api.POST("/v1/quality/reviews/{conversation}/resolve", { ...options, body: { ...draft, version } }));
  function cancel() {
    setAction(undefined);
    reload();
  }

  if (action === "submit" || action === "resolve") {
    const isEdit = action === "submit";
    return (
      <EvaluationForm
        scorecard={scorecard}
        initial={isEdit ? evaluation : { answers: evaluation.answers, comment: "" }}
        commentLabel={t(isEdit ? "quality.feedback" : "quality.decision")}
        commentHint={t(isEdit ? "quality.feedback.hint" : "quality.decision.hint")}
        isCommentRequired={!isEdit}
        submitLabel={t(isEdit ? "quality.submit" : "quality.resolve")}
        onSubmit={async (draft) => {
          cacheReview(await (isEdit ? edit : resolve)(draft));
          setAction(undefined);
        }}
        onDiscard={cancel}
      >
        {() => history}
      </EvaluationForm>
    );
  }
  const buttons = [
    { id: "acknowledge", icon: Check, variant: "primary", label: t("quality.acknowledge") },
    { id: "dispute", icon: Flag, variant: "secondary", label: t("quality.dispute") },
    { id: "resolve", icon: Flag, variant: "primary", label: t("quality.decide") },
    { id: "submit", icon: Pencil, variant: "secondary", label: t("quality.edit") },
  ] as const;
  const offered = buttons.filter(({ id }) => actions.includes(id));
  return (
    <>
      <ScoreHeader scorecard={scorecard} score={evaluation.score} />
      {history}
      {offered.length > 0 && (
        <Actions>
          {offered.map(({ id, icon, variant, label }) => (
            <Button key={id} icon={icon} variant={variant} onPress={() => setAction(id)}>
              {label}
            </Button>
          ))}
        </Actions>
      )}
      <Answers questions={scorecard.questions} evaluation={evaluation} />
      {(action === "acknowledge" || action === "dispute") && (
        <ResponseDialog action={action} details={details} onClose={cancel} />
      )}
    </>
  );
}
