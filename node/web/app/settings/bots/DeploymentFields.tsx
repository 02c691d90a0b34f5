import type { Schemas } from "@kaiwa/sdk";
import { useChannelAccounts } from "@/conversation/queries";
import { ChoicesField, DurationField, QueueField, QueuesField, type Scope } from "@/forms";
import { t } from "@/i18n";
import { ChannelIcon, channelLabel } from "@/ui";
import { BOT_DEFAULTS } from "./queries";

export function useChannelChoices() {
  const channels = new Set(["web_chat", ...(useChannelAccounts().data ?? []).map(({ channel }) => channel)]);
  return [...channels].map((id) => ({ id, label: channelLabel(id), leading: <ChannelIcon channel={id} /> }));
}

/** The conversations that a bot answers, and where it hands them off. */
export function DeploymentFields({ form }: { form: Scope<Schemas["Bot"]> }) {
  return (
    <>
      <QueuesField label={t("bots.queues")} description={t("bots.queues.hint")} {...form.field("queues")} />
      <ChoicesField
        label={t("bots.channels")}
        placeholder={t("bots.channels.all")}
        items={useChannelChoices()}
        {...form.field("channels")}
        value={form.value.channels ?? BOT_DEFAULTS.channels}
      />
      <QueueField
        isOptional
        label={t("bots.handoffQueue")}
        placeholder={t("bots.handoffQueue.same")}
        description={t("bots.handoffQueue.hint")}
        {...form.field("handoff_queue")}
      />
    </>
  );
}

export function TimeoutFields({ form }: { form: Scope<Schemas["Bot"]> }) {
  return (
    <>
      <DurationField
        label={t("bots.closeAfter")}
        description={t("bots.closeAfter.hint")}
        defaultMs={BOT_DEFAULTS.close_after_ms}
        {...form.field("close_after_ms")}
      />
      <DurationField
        label={t("bots.timeout")}
        description={t("bots.timeout.hint")}
        units={["second", "minute"]}
        defaultMs={BOT_DEFAULTS.timeout_ms}
        {...form.field("timeout_ms")}
      />
    </>
  );
}
