import { useMutation } from "@tanstack/react-query";
import { FlaskConical } from "lucide-react";
import { useState } from "react";
import { ApiError, errorMessage, useCanInAllQueues } from "@/data";
import { Actions, Hint, isConflict, refreshSettings } from "@/forms";
import { serverSentence, t } from "@/i18n";
import { Banner, Button, Dialog, LinkButton, TextField, toast } from "@/ui";
import { Changes } from "./Changes";
import { Comparison, MessageHint } from "./Comparison";
import { setDraft } from "./draft";
import { Findings } from "./Findings";
import { type Queue, SIMULATION_PATH } from "./model";
import styles from "./Policy.module.css";
import { putPolicy, simulate } from "./queries";
import type { Review } from "./review";

const WEEK_MS = 7 * 86_400_000;
const rejectsAfterHours = (queue?: Queue) => Boolean(queue?.calendar) && (queue?.when_closed ?? "reject") === "reject";

/** Shows what a draft changes and what is wrong with it, and publishes it. */
export function ReviewDialog({
  review,
  onClose,
  onStale,
}: {
  review: Review;
  onClose: () => void;
  onStale: () => void;
}) {
  const { base, policy, version, findings } = review;
  const [note, setNote] = useState("");
  const canSimulate = useCanInAllQueues("reports:read");
  const simulation = useMutation({
    mutationFn: () => simulate({ from_ms: Date.now() - WEEK_MS, until_ms: Date.now(), policies: [{}, { policy }] }),
  });
  const publish = useMutation({
    mutationFn: (force: boolean) => putPolicy(policy, { expected_version: version, note, force }),
    async onSuccess() {
      await refreshSettings();
      setDraft(undefined);
      toast.success(t("policy.published"));
      onClose();
    },
    onError(error) {
      if (!isConflict(error)) return;
      toast.error(t("policy.stale"));
      onStale();
    },
  });
  const { error } = publish;
  const isRefused = error instanceof ApiError && ["policy_rejected", "would_be_unroutable"].includes(error.code);
  const rejecting = Object.entries(policy.queues).filter(
    ([id, queue]) => rejectsAfterHours(queue) && !rejectsAfterHours(base.queues[id]),
  );
  const footer = (
    <>
      <Button slot="close">{t("policy.keepEditing")}</Button>
      {isRefused && (
        <Button variant="danger" onPress={() => publish.mutate(true)}>
          {t("policy.publishAnyway")}
        </Button>
      )}
      <Button type="submit" variant="primary" isPending={publish.isPending}>
        {t("policy.publish")}
      </Button>
    </>
  );
  const [first, second] = simulation.data?.runs ?? [];
  return (
    <Dialog
      isOpen
      size="lg"
      title={t("policy.review")}
      footer={footer}
      onOpenChange={() => publish.isPending || onClose()}
      onSubmit={() => publish.isPending || publish.mutate(false)}
    >
      {rejecting.length > 0 && (
        <Banner tone="warning" title={rejecting.map(([, { name }]) => name).join(", ")}>
          {t("policy.rejectsAfterHours")}
        </Banner>
      )}
      {findings.length > 0 && <Findings findings={findings} policy={policy} onNavigate={onClose} />}
      <Changes before={base} after={policy} />
      {first && second && (
        <div className={styles.stack}>
          <Comparison
            label={t("policy.simulation.all")}
            names={[t("policy.simulation.current"), t("policy.simulation.draft")]}
            first={first.all}
            second={second.all}
          />
          <MessageHint policy={policy} />
        </div>
      )}
      {canSimulate && (
        <Actions>
          {simulation.isIdle || simulation.isPending ? (
            <Button size="sm" icon={FlaskConical} isPending={simulation.isPending} onPress={() => simulation.mutate()}>
              {t("policy.simulateWeek")}
            </Button>
          ) : (
            <LinkButton size="sm" icon={FlaskConical} href={SIMULATION_PATH} onPress={onClose}>
              {t("policy.openSimulation")}
            </LinkButton>
          )}
          {simulation.error && <Hint>{errorMessage(simulation.error)}</Hint>}
        </Actions>
      )}
      <TextField
        label={t("policy.note")}
        description={t("policy.note.hint")}
        maxLength={160}
        value={note}
        onChange={setNote}
      />
      {error && (
        <div ref={(element) => void element?.scrollIntoView({ block: "nearest" })}>
          <Banner tone="danger">
            {(isRefused ? serverSentence(error.message, error.code) : errorMessage(error)).replace(
              /que_\w+/g,
              (id) => `“${base.queues[id]?.name ?? id}”`,
            )}
          </Banner>
        </div>
      )}
    </Dialog>
  );
}
