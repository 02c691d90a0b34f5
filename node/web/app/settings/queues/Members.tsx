import { useMutation } from "@tanstack/react-query";
import { useState } from "react";
import { api, errorMessage, unwrap, useCan } from "@/data";
import { Actions, AgentsField, fetchAgents, Hint, inWorkspace, refreshSettings } from "@/forms";
import { t } from "@/i18n";
import { Banner, Button, Card, Dialog, Tag, toast } from "@/ui";
import { isMember, TENANT, useAgents } from "../policy/queries";

const SHOWN_MAX = 24;

async function saveMembers(queue: string, before: string[], after: string[]) {
  const changed = (await fetchAgents()).filter(({ id }) => before.includes(id) !== after.includes(id));
  // Additions go first, because the server refuses to leave waiting customers without an agent.
  changed.sort((a, b) => Number(after.includes(b.id)) - Number(after.includes(a.id)));
  for (const { id, settings } of changed) {
    const { [queue]: _, ...memberships } = settings.memberships ?? {};
    const queues = (settings.queues ?? []).filter((other) => other !== queue).concat(after.includes(id) ? queue : []);
    const { params } = inWorkspace({ agent: id });
    await unwrap(api.PUT(`${TENANT}/agents/{agent}`, { params, body: { ...settings, queues, memberships } }));
  }
}

function MembersDialog({ queue, members, onClose }: { queue: string; members: string[]; onClose: () => void }) {
  const [initial] = useState(members);
  const [chosen, setChosen] = useState(members);
  const save = useMutation({
    mutationFn: () => saveMembers(queue, initial, chosen).finally(refreshSettings),
    onSuccess() {
      toast.success(t("settings.saved"));
      onClose();
    },
  });
  const footer = (
    <>
      <Button slot="close">{t("common.cancel")}</Button>
      <Button type="submit" variant="primary" isPending={save.isPending}>
        {t("common.save")}
      </Button>
    </>
  );
  return (
    <Dialog
      isOpen
      title={t("policy.members.manage")}
      footer={footer}
      onOpenChange={onClose}
      onSubmit={() => save.mutate()}
    >
      <AgentsField
        label={t("policy.members")}
        description={t("policy.members.hint")}
        value={chosen}
        onChange={setChosen}
      />
      {save.error && <Banner tone="danger">{errorMessage(save.error)}</Banner>}
    </Dialog>
  );
}

/** The agents of a queue. Membership is a setting of each agent, so it is saved apart from the draft. */
export function Members({ queue, isPublished }: { queue: string; isPublished: boolean }) {
  const members = useAgents()?.filter((agent) => isMember(agent, queue));
  const canManage = useCan("members:write") && isPublished;
  const [isOpen, setOpen] = useState(false);
  if (!members) return null;
  return (
    <Card
      title={t("policy.members")}
      action={
        canManage && (
          <Button size="sm" onPress={() => setOpen(true)}>
            {t("policy.members.manage")}
          </Button>
        )
      }
    >
      {!isPublished && <Hint>{t("policy.members.unpublished")}</Hint>}
      {isPublished && !members.length && <Banner tone="warning">{t("policy.finding.queue_without_agents")}</Banner>}
      {members.length > 0 && (
        <Actions>
          {members.slice(0, SHOWN_MAX).map(({ id, settings }) => (
            <Tag key={id} isPlain>
              {settings.name}
            </Tag>
          ))}
          {members.length > SHOWN_MAX && <Hint>+{members.length - SHOWN_MAX}</Hint>}
        </Actions>
      )}
      {isOpen && <MembersDialog queue={queue} members={members.map(({ id }) => id)} onClose={() => setOpen(false)} />}
    </Card>
  );
}
