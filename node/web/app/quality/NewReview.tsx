import type { Schemas } from "@kaiwa/sdk";
import { ClipboardList } from "lucide-react";
import { useState } from "react";
import { api, nextStep, unwrap, useCan } from "@/data";
import { Loaded } from "@/forms";
import { t } from "@/i18n";
import { EmptyState, LinkButton, Select } from "@/ui";
import { type Draft, EvaluationForm } from "./EvaluationForm";
import { about, cacheReview, useScorecards } from "./queries";

interface NewReviewProps {
  id: string;
  /** The name of the scorecard to start with. */
  suggested?: string;
  onDiscard: () => unknown;
}

function ScorecardForm({
  id,
  suggested,
  onDiscard,
  scorecards,
}: NewReviewProps & { scorecards: Schemas["CurrentScorecard"][] }) {
  const named = (name?: string) => scorecards.find(({ id }) => id.name === name) ?? scorecards[0];
  // The whole version is kept, so that an edit by a manager does not move questions under the reviewer's answers.
  const [chosen, choose] = useState(named(suggested));
  const canManage = useCan("quality:manage");
  if (!chosen) {
    const create = (
      <LinkButton variant="primary" href="/quality/scorecards/new">
        {t("quality.scorecard.new")}
      </LinkButton>
    );
    return (
      <EmptyState
        icon={ClipboardList}
        title={t("quality.scorecard.none")}
        description={`${t("quality.scorecard.empty")} ${canManage ? "" : nextStep("quality:manage")}`}
        action={canManage && create}
      />
    );
  }
  const submit = (draft: Draft) =>
    unwrap(
      api.PUT("/v1/quality/reviews/{conversation}", { ...about(id), body: { ...draft, scorecard: chosen.id } }),
    ).then(cacheReview);
  return (
    <EvaluationForm
      key={chosen.id.name}
      scorecard={chosen.scorecard}
      commentLabel={t("quality.feedback")}
      commentHint={t("quality.feedback.hint")}
      submitLabel={t("quality.submit")}
      onSubmit={submit}
      onDiscard={onDiscard}
    >
      {(isDirty) =>
        scorecards.length > 1 && (
          <Select
            label={t("quality.scorecard")}
            isDisabled={isDirty}
            items={scorecards.map(({ id, scorecard }) => ({ id: id.name, label: scorecard.title }))}
            value={chosen.id.name}
            onChange={(name) => choose(named(name))}
          />
        )
      }
    </EvaluationForm>
  );
}

/** The first scoring of a conversation, with a choice of scorecards. */
export function NewReview(props: NewReviewProps) {
  return (
    <Loaded query={useScorecards()}>{(scorecards) => <ScorecardForm {...props} scorecards={scorecards} />}</Loaded>
  );
}
