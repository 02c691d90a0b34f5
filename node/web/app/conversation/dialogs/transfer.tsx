import type { ConversationUpdate, Presence, Schemas } from "@kaiwa/sdk";
import { useQuery } from "@tanstack/react-query";
import { Layers, UsersRound } from "lucide-react";
import {
  command,
  displayName,
  errorMessage,
  findTargets,
  serverNow,
  useConnectionState,
  useDirectory,
  usePresence,
  useSession,
} from "@/data";
import { t } from "@/i18n";
import { warnBeforeLeaving } from "@/navigation/leaving";
import { Banner, Dialog, formatDuration, type PickerItem, PickerList, toast } from "@/ui";
import { accessTo } from "../access";
import { waitForSends } from "../drafts/pending";
import { updateWithUndo } from "../operations";
import { agentItem, peopleFirst } from "../pickers";
import styles from "./Dialogs.module.css";
import type { ConversationDialogProps } from "./FormDialog";
import { useSubmission } from "./useSubmission";

type Choice = PickerItem & { run: () => Promise<unknown> };

/** Presence is unknown until its watch has delivered. */
const mayBeOffline = (presence?: Presence) => !presence || presence === "offline";

function ChoiceDialog({
  title,
  description,
  choices,
  onClose,
}: {
  title: string;
  description?: string;
  choices: Choice[];
  onClose: () => void;
}) {
  const { mutate, isPending, error } = useSubmission(
    (id: string) => warnBeforeLeaving(Promise.resolve(choices.find((choice) => choice.id === id)?.run())),
    onClose,
  );
  const isConnected = useConnectionState(({ status }) => status === "connected");
  return (
    <Dialog isOpen title={title} description={description} onOpenChange={onClose}>
      {error && <Banner tone="danger">{errorMessage(error)}</Banner>}
      {isPending && !isConnected && <Banner>{t("conversation.transfer.waiting")}</Banner>}
      <div className={styles.list} aria-busy={isPending}>
        <PickerList label={title} items={choices} onSelect={(id) => isPending || mutate(id)} />
      </div>
    </Dialog>
  );
}

function describeDepth({ waiting, oldest_since_ms }: Schemas["QueueTarget"]): string {
  const wait = formatDuration(Math.max(0, serverNow() - (oldest_since_ms ?? serverNow())));
  return t("conversation.transfer.depth", { waiting, wait });
}

/** Gives a conversation to a queue, a team or an agent. */
export function TransferDialog({ conversation: current, onClose }: ConversationDialogProps) {
  const { isMine, canActAsAssignee } = accessTo(current, useSession());
  const { agents = [], teams = [], queues = [] } = useDirectory().data ?? {};
  const presenceOf = usePresence();
  const targets = useQuery({
    queryKey: ["transfer-targets"],
    queryFn: () => findTargets({ available: true, limit: 100 }),
    staleTime: 0,
    refetchInterval: 5000,
  });
  const { conversation, number, live, epoch } = current;

  async function transfer(name: string, update: ConversationUpdate, to?: Schemas["Target"]) {
    const message = t("conversation.done.transferred", { number, name });
    if (!to || !live || current.phase !== "assigned" || !canActAsAssignee)
      return updateWithUndo(current, update, message);
    await waitForSends(current);
    // A customer is waiting, so the conversation rings instead of being assigned unnoticed.
    await command({ type: "transfer", conversation, epoch: isMine ? epoch : undefined, to });
    toast(message);
  }

  const choices: Choice[] = [
    ...queues.map(({ queue, name }) => {
      const depth = targets.data?.queues.find((target) => target.queue === queue);
      return {
        id: queue,
        label: name,
        section: t("conversation.transfer.queues"),
        leading: <Layers width={24} />,
        trailing: depth && describeDepth(depth),
        run: () => transfer(name, { queue, assignee: null }, { kind: "queue", queue }),
      };
    }),
    ...agents
      .filter(({ agent, disabled }) => !disabled && agent !== current.assignee)
      .sort(peopleFirst)
      .map((member) => ({
        ...agentItem(member, presenceOf(member.agent)),
        section: t(member.bot ? "conversation.bots" : "conversation.transfer.agents"),
        isDisabled: Boolean(live) && mayBeOffline(presenceOf(member.agent)),
        run: () => transfer(member.name, { assignee: member.agent }, { kind: "agent", agent: member.agent }),
      })),
    // Teams do not affect routing, so they cannot take a live conversation.
    ...(live ? [] : teams).map(({ name }) => ({
      id: `team:${name}`,
      label: displayName("team", name),
      section: t("conversation.transfer.teams"),
      leading: <UsersRound width={24} />,
      run: () => transfer(displayName("team", name), { team: name, assignee: null }),
    })),
  ];
  return <ChoiceDialog title={t("conversation.action.transfer")} choices={choices} onClose={onClose} />;
}

/** Invites a colleague who is online to a consultation or a conference. */
export function InviteDialog({
  conversation: { conversation, epoch, assignee, channel },
  kind,
  onClose,
}: ConversationDialogProps & { kind: Schemas["InviteRole"] }) {
  const presenceOf = usePresence();
  const choices = (useDirectory().data?.agents ?? [])
    .filter(({ agent, bot, disabled }) => !disabled && agent !== assignee && !bot)
    .map((member) => ({
      ...agentItem(member, presenceOf(member.agent)),
      isDisabled: mayBeOffline(presenceOf(member.agent)),
      run: () => command({ type: "invite", conversation, epoch, agent: member.agent, role: kind }),
    }))
    .sort((a, b) => Number(a.isDisabled) - Number(b.isDisabled));
  return (
    <ChoiceDialog
      title={t(`conversation.action.${kind}`)}
      description={t(`${channel === "voice" ? "calls" : "conversation"}.invite.${kind}`)}
      choices={choices}
      onClose={onClose}
    />
  );
}
