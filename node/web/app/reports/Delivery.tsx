import { useMutation, useQuery } from "@tanstack/react-query";
import { Send } from "lucide-react";
import { api, errorMessage, keys, unwrap } from "@/data";
import { Hint, inWorkspace, refreshSettings, useCanWrite } from "@/forms";
import { serverSentence, t } from "@/i18n";
import { Badge, Banner, Button, Card, formatDateTime, Properties, Property, RelativeTime } from "@/ui";

const POLL_MS = 15_000;
const TONES = {
  sending: "info",
  sent: "success",
  partial: "warning",
  retrying: "warning",
  failed: "danger",
  unconfirmed: "warning",
} as const;

function useStatus(name: string) {
  return useQuery({
    queryKey: [...keys.settings, "report-schedule", name],
    queryFn: () => unwrap(api.GET("/v1/admin/tenants/{tenant}/report-schedules/{name}", inWorkspace({ name }))),
    refetchInterval: POLL_MS,
    staleTime: 0,
  }).data;
}

export function LastDelivery({ name }: { name: string }) {
  const status = useStatus(name);
  const last = status?.last_delivery;
  if (!last) return status && t("reports.delivery.none");
  return (
    <span>
      <Badge tone={TONES[last.status]}>{t(`reports.delivery.${last.status}`)}</Badge> <RelativeTime at={last.at_ms} />
    </span>
  );
}

/** A schedule's latest and next delivery, with Send now. */
export function Delivery({ name, isDirty }: { name: string; isDirty: boolean }) {
  const status = useStatus(name);
  const canSend = useCanWrite("report_schedule");
  const send = useMutation({
    mutationFn: () =>
      unwrap(
        api.POST("/v1/admin/tenants/{tenant}/report-schedules/{name}/send", { ...inWorkspace({ name }), body: {} }),
      ),
    onSuccess: refreshSettings,
  });
  const outcome = send.data ?? (status?.last_delivery?.error ? status.last_delivery : undefined);
  const action = canSend && (
    <Button icon={Send} isDisabled={isDirty} isPending={send.isPending} onPress={() => send.mutate()}>
      {t("reports.sendNow")}
    </Button>
  );
  return (
    <Card title={t("reports.delivery")} action={action}>
      <Properties>
        <Property label={t("reports.delivery.last")}>
          <LastDelivery name={name} />
        </Property>
        <Property label={t("reports.delivery.next")}>
          {status && (status.next_at_ms ? formatDateTime(status.next_at_ms) : t("reports.paused"))}
        </Property>
      </Properties>
      {isDirty && <Hint>{t("reports.sendNow.saveFirst")}</Hint>}
      {send.error && <Banner tone="danger">{errorMessage(send.error)}</Banner>}
      {outcome && (
        <Banner tone={TONES[outcome.status]} title={t(`reports.delivery.${outcome.status}`)}>
          {outcome.error ? serverSentence(outcome.error) : t("reports.sendNow.done")}
        </Banner>
      )}
    </Card>
  );
}
