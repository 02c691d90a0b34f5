import type { Schemas } from "@kaiwa/sdk";
import { queryOptions, useMutation, useQuery } from "@tanstack/react-query";
import { api, apiFetch, errorMessage, getSession, keys, unwrap, useCan } from "@/data";
import { Actions, Loaded, refreshSettings } from "@/forms";
import { serverSentence, serverText, t } from "@/i18n";
import { Badge, Banner, Button, Card, formatDateTime, formatNumber, Properties, Property, toast } from "@/ui";

/** Something that delivers events or messages to another system. */
interface Sender {
  source: "channels" | "streams" | "webhooks";
  name: string;
}

/** The server does not announce changes of health. */
const POLL_MS = 5000;
const TONES = {
  running: "success",
  failing: "warning",
  paused: "neutral",
  stopped: "danger",
  no_agents: "warning",
} as const;

export const deliveryQuery = (source: Sender["source"]) =>
  queryOptions({
    queryKey: [...keys.settings, "delivery", source],
    queryFn: async (): Promise<Schemas["WebhookStatus"][]> =>
      (await (await apiFetch(`/v1/admin/tenants/${getSession().tenant}/${source}`)).json())[source],
  });

export function useDeliveryStatus({ source, name }: Sender) {
  return useQuery({
    ...deliveryQuery(source),
    select: (all) => all.find((status) => status.name === name),
    refetchInterval: POLL_MS,
  });
}

export const stateOf = ({ mailbox, state }: Schemas["WebhookStatus"]) =>
  mailbox?.receiving || mailbox?.sending ? "failing" : state;

export function DeliveryBadge(sender: Sender) {
  const status = useDeliveryStatus(sender).data;
  const state = status && stateOf(status);
  // A messaging account's own problem, such as an expired token, is not retried.
  if (state === "failing" && status?.health && !status.next_attempt_ms)
    return <Badge tone="danger">{t("resources.delivery.broken")}</Badge>;
  return state && <Badge tone={TONES[state]}>{t(`resources.delivery.${state}`)}</Badge>;
}

/** The backlog and the last error, with a button that retries what has failed. */
export function DeliveryCard(sender: Sender) {
  const query = useDeliveryStatus(sender);
  const isChannel = sender.source === "channels";
  const canRetry = useCan("settings:write");
  const retry = useMutation({
    async mutationFn() {
      const params = { path: { tenant: getSession().tenant, name: sender.name } };
      await unwrap(api.POST(`/v1/admin/tenants/{tenant}/${sender.source}/{name}/replay`, { params, body: {} }));
      await refreshSettings();
    },
    onError: (error) => toast.error(errorMessage(error)),
  });
  return (
    <Card title={t("resources.delivery")} action={<DeliveryBadge {...sender} />}>
      <Loaded query={query}>
        {(status) => (
          <>
            {status.answer && <Banner tone="danger">{serverSentence(status.answer)}</Banner>}
            {status.warnings?.map(({ message }) => (
              <Banner key={message} tone="warning">
                {serverText(message).replaceAll("`", "")}
              </Banner>
            ))}
            <Properties>
              <Property label={t("resources.delivery.pending")}>{formatNumber(status.in_flight)}</Property>
              {/* The lag counts all of the workspace's events, of which a channel sends only a few. */}
              {!isChannel && <Property label={t("resources.delivery.lag")}>{formatNumber(status.lag)}</Property>}
              {/* A channel records refused messages in their conversations, so a zero here would mislead. */}
              {(!isChannel || status.dead_lettered > 0) && (
                <Property label={t("resources.delivery.failed")}>{formatNumber(status.dead_lettered)}</Property>
              )}
              <Property label={t("resources.delivery.dropped")}>{formatNumber(status.dropped)}</Property>
              {status.next_attempt_ms && (
                <Property label={t("resources.delivery.next")}>{formatDateTime(status.next_attempt_ms)}</Property>
              )}
            </Properties>
            {canRetry && (status.dead_lettered > 0 || status.state === "stopped") && (
              <Actions>
                <Button isPending={retry.isPending} onPress={() => retry.mutate()}>
                  {t("resources.delivery.retry")}
                </Button>
              </Actions>
            )}
          </>
        )}
      </Loaded>
    </Card>
  );
}
