import type { Conversation } from "@kaiwa/sdk";
import { useQuery } from "@tanstack/react-query";
import { Plus, X } from "lucide-react";
import { accessTo } from "@/conversation/access";
import { followersQuery, setFollowing } from "@/conversation/following";
import { attempt } from "@/conversation/operations";
import { agentItem } from "@/conversation/pickers";
import { useDirectory, useNames, useSession } from "@/data";
import { t } from "@/i18n";
import { Button, ErrorState, IconButton, Picker, Section, Skeleton } from "@/ui";
import styles from "./Panel.module.css";

function List({ conversation }: { conversation: Conversation }) {
  const session = useSession();
  const { agentName } = useNames();
  const agents = useDirectory().data?.agents ?? [];
  const { data, error, refetch } = useQuery(followersQuery(conversation.conversation));
  if (!data) return error ? <ErrorState compact error={error} onRetry={refetch} /> : <Skeleton height={24} />;
  const { followers } = data;
  const canChange = (agent: string) => agent === session.agent || accessTo(conversation, session).canNote;
  const change = (agent: string, isOn: boolean) => attempt(() => setFollowing(conversation.conversation, isOn, agent));
  const candidates = agents
    .filter(({ agent, bot, disabled }) => !bot && !disabled && canChange(agent) && !followers.includes(agent))
    .map((member) => agentItem(member));
  return (
    <ul className={styles.stack}>
      {followers.length === 0 && <li className={styles.muted}>{t("panel.followers.none")}</li>}
      {followers.map((agent) => (
        <li key={agent} className={styles.grant}>
          <span className={styles.text}>{agentName(agent)}</span>
          {canChange(agent) && (
            <IconButton
              icon={X}
              size="sm"
              label={t("panel.followers.remove", { name: agentName(agent) })}
              onPress={() => change(agent, false)}
            />
          )}
        </li>
      ))}
      <li>
        <Picker label={t("panel.followers.add")} items={candidates} onSelect={(agent) => change(agent, true)}>
          <Button size="sm" variant="ghost" icon={Plus} className={styles.flush}>
            {t("panel.followers.add")}
          </Button>
        </Picker>
      </li>
    </ul>
  );
}

/** The members who follow a conversation. It starts collapsed, because they need a request of their own. */
export function Followers({ conversation }: { conversation: Conversation }) {
  return (
    <Section title={t("panel.followers.title")} collapsible defaultExpanded={false}>
      <List conversation={conversation} />
    </Section>
  );
}
