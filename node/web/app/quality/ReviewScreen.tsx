import type { Schemas } from "@kaiwa/sdk";
import { useNavigate } from "@tanstack/react-router";
import { ArrowRight, ClipboardCheck, Scale, Trash2 } from "lucide-react";
import { useState } from "react";
import { api, unwrap, useCan, useConversation, useNames, useSession } from "@/data";
import { Loaded, useAction } from "@/forms";
import { t } from "@/i18n";
import { Button, EmptyState, IconButton, LinkButton, SkeletonRows } from "@/ui";
import { ReviewStatusBadge } from "./badges";
import { useListLocation } from "./lists";
import { NewReview } from "./NewReview";
import { useReview, useReviews } from "./queries";
import { SplitScreen } from "./SplitScreen";
import { StartCalibration } from "./StartCalibration";
import { SubmittedReview } from "./SubmittedReview";

function NextInQueue() {
  const { agent, itemPath } = useListLocation();
  const next = useReviews({ status: "queued", agent }).data?.pages[0]?.reviews[0];
  return (
    next && (
      <LinkButton variant="primary" icon={ArrowRight} href={itemPath(next.conversation.id)}>
        {t("quality.next")}
      </LinkButton>
    )
  );
}

function DeleteReview({ details: { review, version } }: { details: Schemas["ReviewDetails"] }) {
  const [dialog, run] = useAction();
  const { listPath } = useListLocation();
  const navigate = useNavigate();
  const kind = review.status === "queued" ? "skip" : "delete";
  const label = t(`quality.${kind}`);
  async function remove() {
    const params = { path: { conversation: review.conversation.id }, header: { "If-Match": `"${version}"` } };
    await unwrap(api.DELETE("/v1/quality/reviews/{conversation}", { params }));
    await navigate({ href: listPath, ignoreBlocker: true });
  }
  const question = { title: label, body: t(`quality.${kind}.hint`), confirmLabel: label };
  return (
    <>
      <IconButton icon={Trash2} label={label} onPress={() => run(remove, { question })} />
      {dialog}
    </>
  );
}

/** A conversation beside its review, or beside a blank scorecard if it has none. */
export function ReviewScreen({ id, offersNext }: { id: string; offersNext?: boolean }) {
  const query = useReview(id);
  const { data: conversation, error } = useConversation(id);
  const { agentName } = useNames();
  const me = useSession().agent;
  const [canReview, canManage] = [useCan("quality:review"), useCan("quality:manage")];
  const [isCalibrating, setCalibrating] = useState(false);
  const details = query.data;
  const review = details?.review;
  const { number, agent } = review?.conversation ?? { number: conversation?.number, agent: conversation?.assignee };
  const isResolved = conversation?.status === "resolved" && !conversation.spam && !conversation.merged_into;
  const isReviewable = (canReview || canManage) && isResolved && agent && agent !== me;
  const reload = () => query.refetch();

  function panel() {
    if (details?.review.evaluation) return <SubmittedReview key={details.version} details={details} reload={reload} />;
    if (review || isReviewable) return <NewReview id={id} suggested={review?.rule?.scorecard} onDiscard={reload} />;
    if (!conversation && !error) return <SkeletonRows count={4} />;
    return <EmptyState icon={ClipboardCheck} title={t("quality.noReview")} description={t("quality.noReview.hint")} />;
  }
  const actions = (
    <>
      {details?.actions.includes("delete") && <DeleteReview details={details} />}
      {canManage && isReviewable && (
        <Button icon={Scale} onPress={() => setCalibrating(true)}>
          {t("quality.calibrate")}
        </Button>
      )}
      {offersNext && review?.evaluation && <NextInQueue />}
    </>
  );
  return (
    <SplitScreen
      id={id}
      title={agent ? `#${number} · ${agentName(agent)}` : t("quality.group.review")}
      status={review && <ReviewStatusBadge status={review.status} />}
      actions={actions}
    >
      <Loaded query={query}>{panel}</Loaded>
      {isCalibrating && <StartCalibration id={id} onClose={() => setCalibrating(false)} />}
    </SplitScreen>
  );
}
