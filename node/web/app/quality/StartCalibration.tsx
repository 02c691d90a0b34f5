import type { Schemas } from "@kaiwa/sdk";
import { useMutation, useQuery } from "@tanstack/react-query";
import { useNavigate } from "@tanstack/react-router";
import { useState } from "react";
import { ApiError, api, errorMessage, unwrap, useNames, useSession } from "@/data";
import { ChoicesField } from "@/forms";
import { t } from "@/i18n";
import { Banner, Button, Dialog, LinkButton, Select } from "@/ui";
import { about, useScorecards } from "./queries";

export function StartCalibration({ id, onClose }: { id: string; onClose: () => void }) {
  const navigate = useNavigate();
  const { agentName } = useNames();
  const [reviewers, setReviewers] = useState([useSession().agent]);
  const [name, setName] = useState<string>();
  const { data: scorecards = [], error: loadError } = useScorecards();
  const scorecard = (scorecards.find(({ id }) => id.name === name) ?? scorecards[0])?.id;
  const eligible = useQuery({
    queryKey: ["quality", "reviewers", id],
    queryFn: () => unwrap(api.GET("/v1/quality/conversations/{conversation}/reviewers", about(id))),
  });
  const href = `/quality/calibrations/${id}`;
  const start = useMutation({
    mutationFn: (body: Schemas["StartCalibrationRequest"]) =>
      unwrap(api.PUT("/v1/quality/calibrations/{conversation}", { ...about(id), body })),
    onSuccess: () => void navigate({ href }),
  });
  const error = start.error ?? eligible.error ?? loadError;
  const people = (eligible.data?.reviewers ?? reviewers).map((id) => ({ id, label: agentName(id) }));
  return (
    <Dialog
      isOpen
      title={t("quality.calibration.start")}
      description={t("quality.about.calibrations")}
      onOpenChange={onClose}
      onSubmit={() => scorecard && start.mutate({ scorecard, reviewers })}
      footer={
        <>
          <Button onPress={onClose}>{t("common.cancel")}</Button>
          <Button
            type="submit"
            variant="primary"
            isPending={start.isPending}
            isDisabled={!scorecard || reviewers.length < 2}
          >
            {t("quality.calibration.start")}
          </Button>
        </>
      }
    >
      <Select
        label={t("quality.scorecard")}
        items={scorecards.map(({ id, scorecard }) => ({ id: id.name, label: scorecard.title }))}
        value={scorecard?.name}
        onChange={setName}
      />
      <ChoicesField
        label={t("quality.reviewers")}
        description={t("quality.reviewers.hint")}
        items={people.sort((a, b) => a.label.localeCompare(b.label))}
        value={reviewers}
        onChange={setReviewers}
      />
      {error instanceof ApiError && error.code === "already_exists" ? (
        <Banner
          tone="warning"
          action={
            <LinkButton size="sm" href={href}>
              {t("quality.open")}
            </LinkButton>
          }
        >
          {t("quality.calibration.exists")}
        </Banner>
      ) : (
        error && <Banner tone="danger">{errorMessage(error)}</Banner>
      )}
    </Dialog>
  );
}
