import type { Conversation } from "@kaiwa/sdk";
import { X } from "lucide-react";
import type { ReactNode } from "react";
import { accessTo } from "@/conversation/access";
import { attempt } from "@/conversation/operations";
import { command, useNames, useSession } from "@/data";
import { t } from "@/i18n";
import { Avatar, Button, IconButton } from "@/ui";
import styles from "./Phone.module.css";

/** The other staff in a call. The assignee can remove guests, let them speak to the caller, or transfer to them. */
export function Colleagues({ call }: { call: Conversation }) {
  const session = useSession();
  const { isHost } = accessTo(call, session);
  const { conversation, epoch, assignee, invited = [], participants = [] } = call;
  const others = participants.filter(({ agent }) => agent !== session.agent);
  if (isHost && others.length + invited.length === 0) return null;
  const send = (frame: Parameters<typeof command>[0]) => () => attempt(() => command(frame));
  const remover = (agent: string) => (isHost ? send({ type: "remove", conversation, epoch, agent }) : undefined);
  return (
    <ul className={styles.colleagues} aria-label={t("softphone.colleagues")}>
      {!isHost && assignee && <Colleague agent={assignee} detail={t("softphone.assignee")} />}
      {others.map(({ agent, role }) => {
        const isGuest = role === "consult" || role === "conference";
        const next = role === "consult" ? "conference" : "consult";
        return (
          <Colleague
            key={agent}
            agent={agent}
            detail={t(`conversation.role.${role}`)}
            onRemove={isGuest ? remover(agent) : undefined}
          >
            {isHost && isGuest && (
              <div className={styles.actions}>
                <Button size="sm" onPress={send({ type: "invite", conversation, epoch, agent, role: next })}>
                  {t(`softphone.switchTo.${next}`)}
                </Button>
                <Button
                  size="sm"
                  variant="primary"
                  onPress={send({ type: "complete_transfer", conversation, epoch, to: agent })}
                >
                  {t("conversation.completeTransfer")}
                </Button>
              </div>
            )}
          </Colleague>
        );
      })}
      {invited.map(({ agent }) => (
        <Colleague key={agent} agent={agent} detail={t("softphone.status.ringing")} onRemove={remover(agent)} />
      ))}
    </ul>
  );
}

interface ColleagueProps {
  agent: string;
  detail: string;
  onRemove?: () => unknown;
  children?: ReactNode;
}

function Colleague({ agent, detail, onRemove, children }: ColleagueProps) {
  const name = useNames().agentName(agent);
  return (
    <li>
      <div className={styles.colleague}>
        <Avatar name={name} size="xs" />
        <strong className="truncate">{name}</strong>
        <small>{detail}</small>
        {onRemove && (
          <IconButton icon={X} size="sm" label={t("conversation.removeParticipant", { name })} onPress={onRemove} />
        )}
      </div>
      {children}
    </li>
  );
}
