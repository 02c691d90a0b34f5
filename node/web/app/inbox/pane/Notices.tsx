import type { Conversation } from "@kaiwa/sdk";
import { AlarmClock, Merge, PhoneOutgoing, ShieldAlert, Timer, Trash2 } from "lucide-react";
import { AiPart } from "@/ai/lazy";
import { VerificationMark } from "@/contacts/VerificationMark";
import { accessTo, isInternal } from "@/conversation/access";
import { attempt } from "@/conversation/operations";
import { useChannelAccounts } from "@/conversation/queries";
import { command, customerName, serverNow, updateConversation, useAdministrators, useCan, useSession } from "@/data";
import { t } from "@/i18n";
import { Banner, Button, formatClock, formatDateTime, LinkButton, useNow } from "@/ui";
import styles from "./Conversation.module.css";

function WrapUp({ conversation: { conversation, epoch, deadline_ms } }: { conversation: Conversation }) {
  useNow(1000);
  const extend = () => command({ type: "extend_wrap_up", conversation, epoch: epoch ?? 0, by_ms: 60_000 });
  return (
    <Banner
      icon={Timer}
      action={
        <Button size="sm" onPress={() => attempt(extend)}>
          {t("conversation.wrapUp.extend")}
        </Button>
      }
    >
      <span role="timer" aria-live="off">
        {t("conversation.wrapUp.remaining", { time: formatClock(Math.max(0, (deadline_ms ?? 0) - serverNow())) })}
      </span>
    </Banner>
  );
}

function InTrash() {
  const names = useAdministrators();
  const canErase = useCan("data:erase");
  return (
    <Banner tone="neutral" icon={Trash2} title={t("conversation.trash.notice")}>
      {canErase ? t("conversation.trash.eraseSelf") : t("conversation.trash.eraseAsk", { names })}
    </Banner>
  );
}

/** The circumstances that an agent should know before replying. */
export function Notices({ conversation }: { conversation: Conversation }) {
  const { isWrappingUp, canUpdate } = accessTo(conversation, useSession());
  const { snoozed_until_ms, merged_into, callback, quarantine } = conversation;
  const failing = useChannelAccounts(conversation.channel === "web_chat" ? undefined : 60_000).data?.find(
    ({ channel, state }) => channel === conversation.channel && state !== "running" && state !== "no_agents",
  );
  const unsnooze = () => attempt(() => updateConversation(conversation.conversation, { status: "open" }));
  return (
    <div className={styles.notices}>
      {isWrappingUp && <WrapUp conversation={conversation} />}
      <AiPart part="approvals" conversation={conversation} />
      {conversation.deleted && <InTrash />}
      {quarantine && (
        <Banner tone="warning" icon={ShieldAlert} title={t("conversation.quarantine.reason", { reason: quarantine })}>
          {t("conversation.quarantine.hint")}
        </Banner>
      )}
      {isInternal(conversation) && conversation.status !== "resolved" && (
        <Banner tone="note">{t("conversation.ticket.notice", { name: customerName(conversation) })}</Banner>
      )}
      {snoozed_until_ms && (
        <Banner
          tone="neutral"
          icon={AlarmClock}
          action={
            canUpdate &&
            conversation.status === "snoozed" && (
              <Button size="sm" onPress={unsnooze}>
                {t("conversation.action.unsnooze")}
              </Button>
            )
          }
        >
          {t("conversation.snoozedUntil", { time: formatDateTime(snoozed_until_ms) })}
        </Banner>
      )}
      {merged_into && (
        <Banner
          icon={Merge}
          action={
            <LinkButton size="sm" href={`/conversations/${merged_into}`}>
              {t("conversation.merge.openTarget")}
            </LinkButton>
          }
        >
          {t("conversation.merge.notice")}
        </Banner>
      )}
      {callback && conversation.status !== "resolved" && (
        <Banner icon={PhoneOutgoing}>
          {t("conversation.event.callback", { contact: callback })}{" "}
          <VerificationMark verification={conversation.callback_verification ?? undefined} />
        </Banner>
      )}
      {failing && !conversation.live && (
        <Banner tone="warning">
          {failing.name}: {t(`conversation.health.${failing.state}`)}
        </Banner>
      )}
    </div>
  );
}
