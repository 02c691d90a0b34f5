import { AtSign, Bell, CircleAlert, Moon, PhoneMissed, UserMinus, UserPlus } from "lucide-react";
import { useState } from "react";
import { Button as Pressable } from "react-aria-components";
import { useShallow } from "zustand/react/shallow";
import { discardMessage, errorMessage, type UnsentMessage, useUnsent } from "@/data";
import { parseBody } from "@/data/body";
import { t } from "@/i18n";
import { Button, CopyButton, DialogTrigger, EmptyState, IconButton, Popover, RelativeTime, Switch } from "@/ui";
import { enableAlerts, notificationPermission, playSound, useAlertSettings } from "./alerts";
import styles from "./Notifications.module.css";
import { markNoticesRead, type Notice, useNotices } from "./notices";
import { useOpenConversation } from "./useOpenConversation";

const ICONS = {
  assigned: UserPlus,
  unassigned: UserMinus,
  missed: PhoneMissed,
  status: Moon,
  mention: AtSign,
  undelivered: CircleAlert,
};

/** The bell with the number of unread notifications, their list, and the alert settings. */
export function NotificationsButton() {
  const notices = useNotices();
  const failed = useUnsent(useShallow((messages) => messages.filter(({ state }) => state === "failed")));
  const [isOpen, setOpen] = useState(false);
  const openConversation = useOpenConversation();
  const unread = notices.filter(({ isRead }) => !isRead).length;
  const count = unread + failed.length;
  const open = (conversation: string) => {
    setOpen(false);
    openConversation(conversation);
  };
  return (
    <DialogTrigger isOpen={isOpen} onOpenChange={setOpen}>
      <span className={styles.bell}>
        <IconButton icon={Bell} label={t("agent.notice.button", { count })} />
        {count > 0 && (
          <span aria-hidden className={styles.count}>
            {count > 9 ? "9+" : count}
          </span>
        )}
      </span>
      <Popover label={t("agent.notice.title")} placement="bottom end" className={styles.popover}>
        <div className={styles.header}>
          <h2>{t("agent.notice.title")}</h2>
          {notices.length > 0 && (
            <Button variant="ghost" size="sm" onPress={() => markNoticesRead(() => true)}>
              {t("agent.notice.markAllRead")}
            </Button>
          )}
        </div>
        {notices.length + failed.length === 0 ? (
          <EmptyState
            compact
            icon={Bell}
            title={t("agent.notice.empty")}
            description={t("agent.notice.empty.detail")}
          />
        ) : (
          <ul className={styles.list}>
            {failed.map((message) => (
              <FailedMessage key={message.id} message={message} onOpen={open} />
            ))}
            {notices.map((notice) => (
              <NoticeRow key={notice.id} notice={notice} onOpen={open} />
            ))}
          </ul>
        )}
        <AlertSettings />
      </Popover>
    </DialogTrigger>
  );
}

function NoticeRow({ notice, onOpen }: { notice: Notice; onOpen: (conversation: string) => void }) {
  const Icon = ICONS[notice.kind];
  const press = () => {
    markNoticesRead(({ id }) => id === notice.id);
    if (notice.conversation) onOpen(notice.conversation);
  };
  return (
    <li>
      <Pressable className={styles.row} data-unread={!notice.isRead || undefined} onPress={press}>
        <span className={styles.icon} data-kind={notice.kind}>
          <Icon />
        </span>
        <span className={styles.text}>
          {!notice.isRead && <span className="sr-only">{t("agent.notice.unread")}</span>}
          <span className={styles.title}>{notice.title}</span>
          {notice.detail && <span className={styles.detail}>{notice.detail}</span>}
        </span>
        <RelativeTime compact at={notice.at_ms} />
      </Pressable>
    </li>
  );
}

/** A rejected message. It is also listed here because the user may have left the conversation or lost access to it. */
function FailedMessage({ message, onOpen }: { message: UnsentMessage; onOpen: (conversation: string) => void }) {
  const text = parseBody(message.body).text;
  return (
    <li className={styles.row} data-unread>
      <span className={styles.icon} data-kind="undelivered">
        <CircleAlert />
      </span>
      <span className={styles.text}>
        <span className={styles.title}>{t("agent.notice.notSent", { reason: errorMessage(message.error) })}</span>
        <span className={styles.detail}>{text}</span>
        <span className={styles.actions}>
          <Button size="sm" onPress={() => onOpen(message.conversation)}>
            {t("agent.notice.open")}
          </Button>
          <Button size="sm" variant="ghost" onPress={() => discardMessage(message.id)}>
            {t("agent.notice.discard")}
          </Button>
          <CopyButton text={text} />
        </span>
      </span>
    </li>
  );
}

function AlertSettings() {
  const settings = useAlertSettings();
  const [permission, setPermission] = useState(notificationPermission);
  const setSound = (sound: boolean) => {
    useAlertSettings.setState({ sound });
    playSound("ring");
  };
  const setDesktop = async (desktop: boolean) => {
    useAlertSettings.setState({ desktop });
    await enableAlerts();
    setPermission(notificationPermission());
  };
  return (
    <div className={styles.settings}>
      <Switch isSelected={settings.sound} onChange={setSound}>
        {t("agent.alerts.sound")}
      </Switch>
      <Switch
        isSelected={settings.desktop && permission === "granted"}
        isDisabled={permission === "denied"}
        onChange={setDesktop}
      >
        {t("agent.alerts.desktop")}
      </Switch>
      {permission === "denied" && <p>{t("agent.alerts.blocked")}</p>}
    </div>
  );
}
