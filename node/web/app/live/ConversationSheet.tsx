import type { Conversation, Schemas } from "@kaiwa/sdk";
import { queryOptions, useMutation, useQuery } from "@tanstack/react-query";
import { ArrowUpToLine, ChevronDown } from "lucide-react";
import { useEffect, useState } from "react";
import { STATUS_DOTS, statusName, statusOf } from "@/agent/status";
import { pathOf } from "@/conversation/queries";
import {
  api,
  conversationQuery,
  customerName,
  errorMessage,
  getConnection,
  keys,
  refresh,
  serverNow,
  unwrap,
  useCan,
  useDirectory,
  useNames,
  usePresence,
} from "@/data";
import { describePreview } from "@/data/callMarker";
import { t } from "@/i18n";
import { explain } from "@/panel/explanation";
import { useExplanationUpdates } from "@/panel/useExplanationUpdates";
import {
  Avatar,
  Banner,
  Button,
  channelLabel,
  ErrorState,
  formatDateTime,
  formatDuration,
  LinkButton,
  Picker,
  Properties,
  Property,
  priorityLabel,
  Section,
  Sheet,
  Skeleton,
  SkeletonRows,
  toast,
  useNow,
} from "@/ui";
import styles from "./Live.module.css";
import { MonitorButton } from "./Monitor";
import { byName } from "./model";
import { agentReasons, waitReasons } from "./reasons";

const isQueued = ({ phase }: Conversation) => phase === "waiting" || phase === "offered";

const explanationQuery = (conversation: Conversation, agent?: string) =>
  queryOptions({
    queryKey: ["explanation", conversation.conversation, conversation.phase, conversation.queue, { agent }],
    queryFn: () =>
      unwrap(
        api.GET("/v1/conversations/{conversation}/explanation", {
          params: { ...pathOf(conversation), query: { agent } },
        }),
      ),
    staleTime: 0,
  });

/** Runs a change to a conversation's routing, reports its result, and reloads the explanation. */
function useIntervention({ conversation }: Conversation) {
  return useMutation({
    mutationFn: ({ send }: { send: () => Promise<unknown>; message: string }) => send(),
    onSuccess: (_, { message }) => toast.success(message),
    onError: (error) => toast.error(errorMessage(error)),
    onSettled: () => {
      refresh({ queryKey: keys.conversation(conversation) });
      refresh({ queryKey: ["explanation", conversation] });
    },
  });
}

/** Explains why a conversation waits or how it was routed, and offers a supervisor's actions. */
export function ConversationSheet({ id, note, onClose }: { id: string; note?: string; onClose: () => void }) {
  const { data, error, refetch } = useQuery({ ...conversationQuery(id), staleTime: 0 });
  useEffect(() => getConnection().transcripts.follow(id), [id]);
  const title = data ? `${customerName(data)} · #${data.number}` : t("live.customer");
  return (
    <Sheet isOpen title={title} className={styles.sheet} onOpenChange={onClose}>
      {data ? (
        <>
          <Summary conversation={data} />
          <Reasons conversation={data} note={note} />
        </>
      ) : error ? (
        <ErrorState compact error={error} onRetry={refetch} />
      ) : (
        <SkeletonRows count={3} />
      )}
    </Sheet>
  );
}

function Elapsed({ since }: { since: number }) {
  useNow(1000);
  return formatDuration(serverNow() - since);
}

function Summary({ conversation }: { conversation: Conversation }) {
  const { phase, assignee, queue, rule, subject, preview, priority, since_ms } = conversation;
  const { agentName, queueName } = useNames();
  const canManage = useCan("conversations:manage");
  const otherQueues = useDirectory().data?.queues.filter((other) => other.queue !== queue) ?? [];
  const { mutate, isPending } = useIntervention(conversation);
  const override = (change: Schemas["Correction"], message: string) =>
    mutate({
      message,
      send: () =>
        unwrap(
          api.POST("/v1/conversations/{conversation}/override", { params: pathOf(conversation), body: { change } }),
        ),
    });
  return (
    <div className={styles.summary}>
      {(subject || preview) && <p className={styles.preview}>{subject || describePreview(preview)}</p>}
      <Properties>
        <Property label={t("live.agents.status")}>{t(`live.phase.${phase}`)}</Property>
        {isQueued(conversation) && since_ms != null && (
          <Property label={t("live.waited")}>
            <Elapsed since={since_ms} />
          </Property>
        )}
        {assignee && <Property label={t("live.agents.name")}>{agentName(assignee)}</Property>}
        {queue && <Property label={t("live.queue")}>{queueName(queue)}</Property>}
        {rule && <Property label={t("live.rule")}>{rule}</Property>}
        <Property label={t("live.channel")}>{channelLabel(conversation.channel)}</Property>
        {priority != null && <Property label={t("live.priority")}>{priorityLabel(priority)}</Property>}
        <Property label={t("live.created")}>{formatDateTime(conversation.started_at_ms)}</Property>
      </Properties>
      <div className={styles.buttons}>
        {canManage && isQueued(conversation) && (
          <>
            <Button
              size="sm"
              icon={ArrowUpToLine}
              isPending={isPending}
              onPress={() => override("expedite", t("live.expedited"))}
            >
              {t("live.expedite")}
            </Button>
            {otherQueues.length > 0 && (
              <Picker
                label={t("live.move")}
                items={otherQueues.sort(byName).map(({ queue: id, name }) => ({ id, label: name }))}
                onSelect={(move) => override({ move }, t("live.moved", { queue: queueName(move) }))}
              >
                <Button size="sm" iconEnd={ChevronDown}>
                  {t("live.move")}
                </Button>
              </Picker>
            )}
          </>
        )}
        <MonitorButton conversation={conversation} />
        <LinkButton size="sm" href={`/conversations/${conversation.number}`}>
          {t("live.open")}
        </LinkButton>
      </div>
    </div>
  );
}

function Reasons({ conversation, note }: { conversation: Conversation; note?: string }) {
  const names = useNames();
  const { data, error, refetch } = useQuery(explanationQuery(conversation));
  useExplanationUpdates(conversation.conversation, isQueued(conversation));
  if (!data) return error ? <ErrorState compact error={error} onRetry={refetch} /> : <SkeletonRows count={2} />;
  const context = { ...names, queue: names.queueName(conversation.queue), now: serverNow() };
  const steps = data.wait ? waitReasons(data, context) : explain(conversation, data, names);
  return (
    <>
      <Section title={t(isQueued(conversation) ? "live.why.waiting" : "live.why.routed")}>
        <ul className={styles.reasons}>
          {note && <li>{note}</li>}
          {steps.map(({ text, details }) => (
            <li key={text}>
              {text}
              {details.map((detail) => (
                <p key={detail} className={styles.muted}>
                  {detail}
                </p>
              ))}
            </li>
          ))}
        </ul>
      </Section>
      {(isQueued(conversation) || data.decided) && <AgentCheck conversation={conversation} />}
    </>
  );
}

function AgentCheck({ conversation }: { conversation: Conversation }) {
  const [chosen, setChosen] = useState<string>();
  const [isOpen, setOpen] = useState(false);
  const presenceOf = usePresence(isOpen);
  const others =
    useDirectory().data?.agents.filter(({ agent, disabled }) => !disabled && agent !== conversation.assignee) ?? [];
  const current = others.find(({ agent }) => agent === chosen);
  const canAssign = useCan("conversations:manage") && isQueued(conversation);
  const { data, error } = useQuery({ ...explanationQuery(conversation, chosen), enabled: Boolean(current) });
  const { mutate, isPending } = useIntervention(conversation);
  const assign = ({ agent, name }: Schemas["DirectoryName"]) =>
    mutate({
      message: t("live.assigned", { name }),
      send: () =>
        unwrap(api.POST("/v1/conversations/{conversation}/assign", { params: pathOf(conversation), body: { agent } })),
    });
  const items = others
    .map((member) => ({ ...member, presence: presenceOf(member.agent) }))
    .sort((a, b) => Number(b.presence === "available") - Number(a.presence === "available") || byName(a, b))
    .map(({ agent, name, presence }) => ({
      id: agent,
      label: name,
      trailing: presence && statusName(statusOf(presence)),
      leading: <Avatar name={name} size="xs" presence={presence && STATUS_DOTS[statusOf(presence).state]} />,
    }));
  return (
    <Section title={t(canAssign ? "live.check.orAssign" : "live.check.title")}>
      <div className={styles.check}>
        <Picker
          label={t("live.check.choose")}
          items={items}
          selected={chosen ? [chosen] : []}
          onSelect={setChosen}
          onOpenChange={setOpen}
        >
          <Button iconEnd={ChevronDown}>{current?.name ?? t("live.check.choose")}</Button>
        </Picker>
        {current && !data && (error ? <ErrorState compact error={error} /> : <Skeleton height={40} />)}
        {current && data && (
          <Banner tone={data.removed.length > 0 ? "warning" : "neutral"}>
            {agentReasons(data, current.agent, current.name).map((reason) => (
              <p key={reason}>{reason}</p>
            ))}
          </Banner>
        )}
        {current && canAssign && (
          <Button variant="primary" isPending={isPending} onPress={() => assign(current)}>
            {t("live.assign", { name: current.name })}
          </Button>
        )}
      </div>
    </Section>
  );
}
