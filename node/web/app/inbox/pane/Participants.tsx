import type { Conversation } from "@kaiwa/sdk";
import { Eye, PenLine, X } from "lucide-react";
import type { ReactNode } from "react";
import { accessTo } from "@/conversation/access";
import { useDraftActivity } from "@/conversation/drafts/drafts";
import { attempt } from "@/conversation/operations";
import { pathOf } from "@/conversation/queries";
import { api, command, unwrap, useNames, useSession, useViewers } from "@/data";
import { t } from "@/i18n";
import { Avatar, Badge, Button, IconButton } from "@/ui";
import styles from "./Conversation.module.css";

/** Shows the colleagues who have the conversation open, and announces the user to them. */
export function Viewers({ conversationId }: { conversationId: string }) {
  const viewers = useViewers(conversationId, useDraftActivity(conversationId));
  const { agentName } = useNames();
  const lines = viewers
    .toSorted((a, b) => Number(b.activity === "replying") - Number(a.activity === "replying"))
    .map(({ agent, activity }) => t("conversation.viewer", { name: agentName(agent), activity }));
  const isReplying = viewers.some(({ activity }) => activity === "replying");
  return (
    <span role="status" title={lines.join("\n")}>
      {lines.length > 0 && (
        <Badge tone={isReplying ? "warning" : "neutral"} icon={isReplying ? PenLine : Eye}>
          {lines[0]}
          {lines.length > 1 && ` +${lines.length - 1}`}
        </Badge>
      )}
    </span>
  );
}

function Participant({
  name,
  detail,
  onRemove,
  children,
}: {
  name: string;
  detail: string;
  onRemove?: () => unknown;
  children?: ReactNode;
}) {
  return (
    <li>
      <Avatar name={name} size="xs" />
      <strong>{name}</strong> {detail}
      {children}
      {onRemove && (
        <IconButton
          icon={X}
          size="sm"
          label={t("conversation.removeParticipant", { name })}
          onPress={() => attempt(onRemove)}
        />
      )}
    </li>
  );
}

/** Lists everyone who takes part besides the customer and the assignee. */
export function Participants({ conversation: current }: { conversation: Conversation }) {
  const { isHost, canSupervise } = accessTo(current, useSession());
  const { agentName } = useNames();
  const { conversation, epoch, participants = [], invited = [], external_participants: external = [] } = current;
  if (participants.length + invited.length + external.length === 0) return null;
  const remover = (agent: string) =>
    isHost ? () => command({ type: "remove", conversation, epoch, agent }) : undefined;
  const removeExternal = (name: string) =>
    unwrap(
      api.POST("/v1/conversations/{conversation}/external-participants", { params: pathOf(current), body: { name } }),
    );
  return (
    <ul className={styles.participants} aria-label={t("conversation.participants")}>
      {participants.map(({ agent, role }) => {
        const isGuest = role === "consult" || role === "conference";
        return (
          <Participant
            key={agent}
            name={agentName(agent)}
            detail={t(`conversation.role.${role}`)}
            onRemove={isGuest ? remover(agent) : undefined}
          >
            {isHost && isGuest && (
              <Button
                size="sm"
                onPress={() => attempt(() => command({ type: "complete_transfer", conversation, epoch, to: agent }))}
              >
                {t("conversation.completeTransfer")}
              </Button>
            )}
          </Participant>
        );
      })}
      {invited.map(({ agent }) => (
        <Participant
          key={agent}
          name={agentName(agent)}
          detail={t("conversation.role.invited")}
          onRemove={remover(agent)}
        />
      ))}
      {external.map(({ name, address }) => (
        <Participant
          key={name}
          name={name}
          detail={address}
          onRemove={isHost || canSupervise ? () => removeExternal(name) : undefined}
        />
      ))}
    </ul>
  );
}
