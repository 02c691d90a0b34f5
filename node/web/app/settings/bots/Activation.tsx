import { useMutation } from "@tanstack/react-query";
import { useState } from "react";
import { api, errorMessage, getSession, unwrap, useCan, useDirectory } from "@/data";
import { t } from "@/i18n";
import { Badge, Button, Card, LinkButton } from "@/ui";
import { Actions, ChoicesField, Hint, type Item, newId, refreshSettings } from "../kit";

const CONCURRENT_CHATS = 200;

/** A bot runs as the agent of the same name. */
const useBotAgent = (name: string) => useDirectory().data?.agents.find((agent) => agent.bot && agent.name === name);

export function BotBadge({ name }: { name: string }) {
  const agent = useBotAgent(name);
  const isActive = agent && !agent.disabled;
  return (
    <Badge tone={isActive ? "success" : "warning"}>{t(isActive ? "resources.active" : "resources.inactive")}</Badge>
  );
}

/** Creates the agent without which a bot receives no conversations. */
export function ActivationCard({ bot: { name, resource } }: { bot: Item<"bot"> }) {
  const agent = useBotAgent(name);
  const canManage = useCan("members:write");
  const candidates = useDirectory().data?.queues.filter(({ queue }) => queue !== resource.handoff_queue) ?? [];
  const [queues, setQueues] = useState<string[]>([]);
  const activate = useMutation({
    async mutationFn() {
      const params = { path: { tenant: getSession().tenant, agent: newId("agt") } };
      const capacity = { total: CONCURRENT_CHATS, channels: { web_chat: { concurrent_max: CONCURRENT_CHATS } } };
      const body = { name, queues, capacity, attributes: { bot: true } };
      await unwrap(api.PUT("/v1/admin/tenants/{tenant}/agents/{agent}", { params, body }));
      await refreshSettings();
    },
  });
  return (
    <Card title={t("resources.status")} action={<BotBadge name={name} />}>
      <Hint>{t(agent ? "resources.bot.activated" : "resources.bot.notActivated")}</Hint>
      {canManage && !agent && (
        <ChoicesField
          label={t("schema.queues")}
          items={candidates.map(({ queue, name }) => ({ id: queue, label: name }))}
          errorMessage={activate.error ? errorMessage(activate.error) : undefined}
          value={queues}
          onChange={setQueues}
        />
      )}
      {canManage && (
        <Actions>
          {agent ? (
            <LinkButton href={`/settings/people/${agent.agent}`}>{t("resources.bot.manage")}</LinkButton>
          ) : (
            <Button isDisabled={!queues.length} isPending={activate.isPending} onPress={() => activate.mutate()}>
              {t("resources.bot.activate")}
            </Button>
          )}
        </Actions>
      )}
    </Card>
  );
}
