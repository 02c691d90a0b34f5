import type { Schemas } from "@kaiwa/sdk";
import { useQuery } from "@tanstack/react-query";
import { useState } from "react";
import { api, unwrap, useNames } from "@/data";
import { Hint } from "@/forms";
import { t } from "@/i18n";
import { Banner, Button, Dialog, Skeleton, TextField, toast } from "@/ui";
import { describeViolation } from "../schedule/Violations";
import { formatShift } from "./format";
import { type AgentRequest, failureText, useChange } from "./queries";
import { RequestSummary } from "./RequestList";

type Action = Schemas["PlannerRequestAction"];

export function ReviewDialog({ request, onClose }: { request: AgentRequest; onClose: () => void }) {
  const [note, setNote] = useState("");
  const params = { path: { id: request.id } };
  const isApproved = request.status === "approved";
  const impact = useQuery({
    queryKey: ["request-impact", request.id],
    queryFn: () => unwrap(api.GET("/v1/workforce/requests/{id}/impact", { params })),
    enabled: !isApproved,
    gcTime: 0,
  });
  const decide = useChange(
    (action: Action) => unwrap(api.POST("/v1/workforce/requests/{id}/decision", { params, body: { action, note } })),
    () => {
      toast.success(t("shifts.decided"));
      onClose();
    },
  );
  const sends = (action: Action) => ({
    isPending: decide.isPending && decide.variables === action,
    onPress: () => decide.mutate(action),
  });
  const isBlocked = !impact.data || (request.change.type === "swap" && impact.data.violations.length > 0);
  const footer = isApproved ? (
    <Button variant="danger" {...sends("cancel")}>
      {t("shifts.revoke")}
    </Button>
  ) : (
    <>
      <Button {...sends("deny")}>{t("shifts.deny")}</Button>
      <Button variant="primary" isDisabled={isBlocked} {...sends("approve")}>
        {t("shifts.approve")}
      </Button>
    </>
  );
  const error = decide.error ?? impact.error;
  return (
    <Dialog
      isOpen
      title={t(isApproved ? "shifts.revoke" : "shifts.review.title")}
      onOpenChange={onClose}
      footer={footer}
    >
      <RequestSummary request={request} />
      {isApproved && <Banner>{t("shifts.revoke.hint")}</Banner>}
      {impact.isLoading && <Skeleton height={40} />}
      {error ? (
        <Banner tone="danger">{failureText(error)}</Banner>
      ) : (
        impact.data && <Impact request={request} impact={impact.data} />
      )}
      <TextField multiline rows={2} maxLength={500} label={t("shifts.review.note")} value={note} onChange={setNote} />
    </Dialog>
  );
}

function Impact({ request, impact }: { request: AgentRequest; impact: Schemas["RequestImpact"] }) {
  const { agentName } = useNames();
  const { removed_shifts: removed, violations, also_off } = impact;
  const isSwap = request.change.type === "swap";
  const lines = (texts: string[]) => [...new Set(texts)].map((text) => <div key={text}>{text}</div>);
  return (
    <>
      {removed.length > 0 && (
        <Banner tone="warning" title={t("shifts.review.removed", { count: removed.length })}>
          {lines(removed.map((shift) => formatShift(shift, request.time_zone)))}
        </Banner>
      )}
      {violations.length > 0 && (
        <Banner tone={isSwap ? "danger" : "warning"} title={t("shifts.review.violations")}>
          {lines(violations.map((violation) => `${agentName(violation.agent)}: ${describeViolation(violation)}`))}
        </Banner>
      )}
      {removed.length + violations.length === 0 && (
        <Banner tone="success">{t(isSwap ? "shifts.review.valid" : "shifts.review.noShifts")}</Banner>
      )}
      {impact.out_of_office && <Hint>{t("shifts.review.outOfOffice", { name: agentName(request.agent) })}</Hint>}
      {also_off.length > 0 && <Hint>{t("shifts.review.alsoOff", { names: also_off.map(agentName).join(", ") })}</Hint>}
    </>
  );
}
