import { MessagesSquare } from "lucide-react";
import { customerName, useCan, useNames, useWatchedQuery } from "@/data";
import { describePreview } from "@/data/callMarker";
import { t } from "@/i18n";
import {
  Avatar,
  EmptyState,
  ErrorState,
  formatDuration,
  formatRelative,
  LinkButton,
  Properties,
  Property,
  Sheet,
  SkeletonRows,
} from "@/ui";
import { AgentControls } from "./AgentControls";
import { AgentStatus } from "./Agents";
import styles from "./Live.module.css";
import { agentConversations, MonitorButton } from "./Monitor";
import type { Agent } from "./model";

interface AgentSheetProps {
  agent: Agent;
  /** The server's time, in Unix milliseconds. */
  now: number;
  onOpen: (conversation: string) => void;
  onClose: () => void;
}

/** An agent's status and open conversations. */
export function AgentSheet({ agent, now, onOpen, onClose }: AgentSheetProps) {
  const { data, error, refetch } = useWatchedQuery(agentConversations(agent.id));
  const manages = useCan("conversations:manage");
  const readsMembers = useCan("members:read");
  const isBot = useNames().member(agent.id)?.bot;
  return (
    <Sheet isOpen title={agent.name} className={styles.sheet} onOpenChange={onClose}>
      <div className={styles.summary}>
        <Properties>
          <Property label={t("live.agents.status")}>
            <AgentStatus agent={agent} />
          </Property>
          <Property label={t("live.agents.time")}>{formatDuration(now - agent.presence_since_ms)}</Property>
        </Properties>
        <div className={styles.buttons}>
          {manages && !isBot && <AgentControls agent={agent} />}
          <LinkButton size="sm" href={`/inbox/all?assignee=${agent.id}`}>
            {t("live.agents.inInbox")}
          </LinkButton>
          {readsMembers && !isBot && (
            <LinkButton size="sm" href={`/settings/people/${agent.id}`}>
              {t("live.agents.settings")}
            </LinkButton>
          )}
          {!isBot && (
            <LinkButton size="sm" href={`/reports/agents?agent=${agent.id}`}>
              {t("live.agents.report")}
            </LinkButton>
          )}
        </div>
      </div>
      {!data && (error ? <ErrorState compact error={error} onRetry={refetch} /> : <SkeletonRows count={2} />)}
      {data?.conversations.length === 0 && (
        <EmptyState compact icon={MessagesSquare} title={t("live.agents.noConversations")} />
      )}
      <ul className={styles.list}>
        {/* The order is fixed, so that a row does not move under the pointer with each message. */}
        {data?.conversations
          .toSorted((a, b) => Number(b.live ?? false) - Number(a.live ?? false) || a.number - b.number)
          .map((conversation) => (
            <li key={conversation.conversation}>
              <button type="button" className={styles.item} onClick={() => onOpen(conversation.conversation)}>
                <Avatar name={customerName(conversation)} channel={conversation.channel} />
                <span className={styles.itemText}>
                  <strong className="truncate">{customerName(conversation)}</strong>
                  <span className="truncate">{conversation.subject ?? describePreview(conversation.preview)}</span>
                  <span>
                    {t(`live.phase.${conversation.phase}`)} · {formatRelative(conversation.started_at_ms, now)}
                  </span>
                </span>
              </button>
              <MonitorButton conversation={conversation} />
            </li>
          ))}
      </ul>
    </Sheet>
  );
}
