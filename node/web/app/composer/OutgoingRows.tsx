import { Clock } from "lucide-react";
import { textOf, useProgressText } from "@/conversation/outbox/describe";
import { canUndo, undoOutgoing } from "@/conversation/outbox/send";
import { type Outgoing, useOutbox } from "@/conversation/outbox/store";
import { useConnectionState } from "@/data";
import { t } from "@/i18n";
import { Button, Spinner } from "@/ui";
import styles from "./email/Email.module.css";

function Row({ item, isOffline }: { item: Outgoing; isOffline: boolean }) {
  const progress = useProgressText(item);
  const text = textOf(item);
  return (
    <div className={styles.outgoing}>
      {isOffline || item.kind === "update" ? <Clock size={16} /> : <Spinner isDecorative />}
      <strong>{item.kind === "update" ? text : progress}</strong>
      <span className="truncate">{item.kind === "update" ? progress : text}</span>
      {canUndo(item) && (
        <Button size="sm" onPress={() => undoOutgoing(item.id)}>
          {t(item.kind === "update" ? "common.cancel" : "composer.email.undo")}
        </Button>
      )}
    </div>
  );
}

/** What a conversation has in the outbox and its transcript does not show: emails, files and a change of status. */
export function OutgoingRows({ conversation }: { conversation: string }) {
  const isOffline = useConnectionState(({ status }) => status !== "connected");
  const items = useOutbox().filter((item) => item.conversation === conversation && item.state === "sending");
  const isListed = (item: Outgoing) => {
    // Most changes of status take only a moment.
    if (item.kind === "update") return isOffline || item.isRetrying || items[0] !== item;
    return item.kind === "email" || item.files.some(({ uploaded }) => !uploaded);
  };
  return items.filter(isListed).map((item) => <Row key={item.id} item={item} isOffline={isOffline} />);
}
