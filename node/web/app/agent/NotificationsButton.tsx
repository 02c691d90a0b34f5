import { useQuery } from "@tanstack/react-query";
import { useNavigate } from "@tanstack/react-router";
import {
  AtSign,
  Bell,
  BellRing,
  CircleAlert,
  Hourglass,
  type LucideIcon,
  MessageCircle,
  Moon,
  PhoneMissed,
  Settings,
  UserMinus,
  UserPlus,
} from "lucide-react";
import { useEffect, useState } from "react";
import { Button as Pressable } from "react-aria-components";
import { t } from "@/i18n";
import {
  Button,
  DialogTrigger,
  EmptyState,
  ErrorState,
  IconButton,
  Popover,
  RelativeTime,
  SkeletonRows,
  Switch,
  toast,
} from "@/ui";
import { enableAlerts, notificationPermission, playSound, useAlertSettings } from "./alerts";
import styles from "./Notifications.module.css";
import { markNoticesRead, type Notice, useNotices } from "./notices";
import { markRead, notificationsQuery, type StaffNotification, useUnread } from "./notifications";
import { useOpenConversation } from "./useOpenConversation";

const ICONS: Partial<Record<Notice["kind"] | StaffNotification["kind"], LucideIcon>> = {
  assigned: UserPlus,
  unassigned: UserMinus,
  missed: PhoneMissed,
  status: Moon,
  mention: AtSign,
  reminder: BellRing,
  reply: MessageCircle,
  followed: MessageCircle,
  waiting: Hourglass,
  unattended: Hourglass,
  sla_warning: Hourglass,
};

const isProblem = (kind: string) => /undelivered|missed|failed|stopped|breach|alert/.test(kind);

/** The bell with the number of unread notifications, their list, and the alert settings. */
export function NotificationsButton() {
  const unreadNotices = useNotices((notices) => notices.filter(({ isRead }) => !isRead).length);
  const count = useUnread((unread) => unread.length) + unreadNotices;
  const [isOpen, setOpen] = useState(false);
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
        <List close={() => setOpen(false)} />
        <AlertSettings className={styles.settings} />
      </Popover>
    </DialogTrigger>
  );
}

function List({ close }: { close: () => void }) {
  const { data: kept = [], error, isLoading, refetch } = useQuery(notificationsQuery);
  const [notices, unread] = [useNotices(), useUnread()];
  const [navigate, openConversation] = [useNavigate(), useOpenConversation()];
  // A toast would repeat a row, and cover the list on a phone. A new row renders the list again.
  useEffect(() => toast.dismiss("notifications"));
  const go = (href: string) => {
    close();
    void navigate({ href });
  };
  const open = (conversation: string) => {
    close();
    openConversation(conversation);
  };
  const rows: RowProps[] = [
    ...notices.map((notice) => ({
      ...notice,
      onPress() {
        markNoticesRead(({ id }) => id === notice.id);
        if (notice.conversation) open(notice.conversation);
      },
    })),
    ...kept.map(({ id, kind, at_ms, title, context, text, path }) => ({
      ...{ id, kind, at_ms, title, context, detail: text },
      isRead: !unread.some((other) => other.id === id),
      onPress() {
        markRead((other) => other.id === id);
        go(path);
      },
    })),
  ].sort((a, b) => b.at_ms - a.at_ms);
  const readAll = () => {
    markNoticesRead(() => true);
    markRead(() => true);
  };
  return (
    <>
      <div className={styles.header}>
        <h2>{t("agent.notice.title")}</h2>
        {rows.length > 0 && (
          <Button variant="ghost" size="sm" onPress={readAll}>
            {t("agent.notice.markAllRead")}
          </Button>
        )}
        <IconButton
          icon={Settings}
          label={t("agent.notice.preferences")}
          onPress={() => go("/account/notifications")}
        />
      </div>
      {rows.length > 0 && (
        <ul className={styles.list}>
          {rows.map((row) => (
            <Row key={row.id} {...row} />
          ))}
        </ul>
      )}
      {error ? (
        <ErrorState compact error={error} onRetry={refetch} />
      ) : isLoading ? (
        <SkeletonRows count={2} />
      ) : (
        rows.length === 0 && (
          <EmptyState
            compact
            icon={Bell}
            title={t("agent.notice.empty")}
            description={t("agent.notice.empty.detail")}
          />
        )
      )}
    </>
  );
}

interface RowProps {
  id: string | number;
  kind: keyof typeof ICONS;
  at_ms: number;
  title: string;
  context?: string | null;
  detail?: string | null;
  isRead?: boolean;
  onPress: () => void;
}

function Row({ kind, at_ms, title, context, detail, isRead, onPress }: RowProps) {
  const Icon = ICONS[kind] ?? (isProblem(kind) ? CircleAlert : Bell);
  return (
    <li>
      <Pressable className={styles.row} data-unread={!isRead || undefined} onPress={onPress}>
        <span className={styles.icon} data-problem={isProblem(kind) || undefined}>
          <Icon />
        </span>
        <span className={styles.text}>
          {!isRead && <span className="sr-only">{t("agent.notice.unread")}</span>}
          <span className={styles.title}>{title}</span>
          {context && <span className="truncate">{context}</span>}
          {detail && <span className={styles.detail}>{detail}</span>}
        </span>
        <RelativeTime compact at={at_ms} />
      </Pressable>
    </li>
  );
}

/** The switches for this browser's sounds and notifications. */
export function AlertSettings({ className }: { className?: string }) {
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
    <div className={className}>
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
