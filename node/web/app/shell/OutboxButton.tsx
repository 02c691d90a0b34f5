import { CircleAlert, Clock, Send } from "lucide-react";
import { useState } from "react";
import styles from "@/agent/Notifications.module.css";
import { textOf, useProgressText } from "@/conversation/outbox/describe";
import { recipientsOf } from "@/conversation/outbox/email";
import { canUndo, discardOutgoing, undoOutgoing } from "@/conversation/outbox/send";
import { type Outgoing, useOutbox } from "@/conversation/outbox/store";
import { showConversation } from "@/conversation/show";
import { errorMessage, useConnectionState } from "@/data";
import { t } from "@/i18n";
import { Button, CopyButton, DialogTrigger, IconButton, Popover, RelativeTime, useNow } from "@/ui";

/** Longer than an email's delay for Undo. */
const OVERDUE_MS = 8000;

function Row({ item, close }: { item: Outgoing; close: () => void }) {
  const { id, conversation, shown } = item;
  const progress = useProgressText(item);
  const isFailed = item.state === "failed";
  const text = textOf(item);
  const reason = errorMessage(item.error);
  const leaveTo = (show: () => void) => {
    close();
    show();
  };
  return (
    <li className={styles.row} data-unread>
      <span className={styles.icon} data-problem={isFailed || undefined}>
        {isFailed ? <CircleAlert /> : <Clock />}
      </span>
      <span className={styles.text}>
        <span className={styles.title}>
          {shown
            ? `#${shown.number} · ${shown.name}`
            : item.kind === "email"
              ? recipientsOf(item)
              : t("agent.customer")}
        </span>
        <span className={styles.detail}>{text}</span>
        <span className={styles.state} data-problem={isFailed || undefined}>
          {!isFailed ? progress : item.kind === "update" ? reason : t("conversation.notSent", { reason })}
        </span>
        <span className={styles.actions}>
          {conversation && (
            <Button size="sm" onPress={() => leaveTo(() => showConversation(conversation))}>
              {t("agent.notice.open")}
            </Button>
          )}
          {canUndo(item) && (
            <Button size="sm" variant="ghost" onPress={() => leaveTo(() => undoOutgoing(id))}>
              {t(item.kind === "update" ? "common.cancel" : "composer.email.undo")}
            </Button>
          )}
          {isFailed && (
            <Button size="sm" variant="ghost" onPress={() => discardOutgoing(id)}>
              {t("conversation.discard")}
            </Button>
          )}
          {item.kind !== "update" && <CopyButton text={text} />}
        </span>
      </span>
      <RelativeTime compact at={item.queuedAt} />
    </li>
  );
}

/** Lists what has not reached the server, also for conversations that the user has left or lost. Hidden while all goes well. */
export function OutboxButton() {
  useNow(1000);
  const items = useOutbox().filter(({ state }) => state !== "sent");
  const isOffline = useConnectionState(({ status }) => status !== "connected");
  const [isOpen, setOpen] = useState(false);
  const failed = items.filter(({ state }) => state === "failed").length;
  const isOverdue = items.some(({ queuedAt }) => Date.now() - queuedAt > OVERDUE_MS);
  if (!isOpen && !failed && !isOffline && !isOverdue) return null;
  return (
    <DialogTrigger isOpen={isOpen} onOpenChange={setOpen}>
      <span className={styles.bell}>
        <IconButton icon={Send} label={t("conversation.outbox.button", { waiting: items.length - failed, failed })} />
        <span aria-hidden className={styles.count} data-problem={failed > 0 || undefined}>
          {items.length > 9 ? "9+" : items.length}
        </span>
      </span>
      <Popover label={t("conversation.outbox.title")} placement="bottom end" className={styles.popover}>
        <div className={styles.header}>
          <h2>{t("conversation.outbox.title")}</h2>
        </div>
        <ul className={styles.list}>
          {items.map((item) => (
            <Row key={item.id} item={item} close={() => setOpen(false)} />
          ))}
        </ul>
        <div className={styles.settings}>
          <p>{t("conversation.outbox.hint")}</p>
        </div>
      </Popover>
    </DialogTrigger>
  );
}
