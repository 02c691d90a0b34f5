import { ChartNoAxesColumn, ChevronDown, CircleDot, Headset, Power } from "lucide-react";
import { lazy, Suspense, useState } from "react";
import { STATUS_DOTS, type Status, setStatus, statusId, statusName, statusOf } from "@/agent/status";
import { AudioSettingsDialog } from "@/calls/lazy";
import { useAgentState, useCan, useDirectory, useOfflineStart } from "@/data";
import { t } from "@/i18n";
import { useCommands } from "@/navigation/commands";
import { Isolated } from "@/navigation/Isolated";
import { lazyPage } from "@/navigation/lazyPage";
import {
  Button,
  ConfirmDialog,
  Menu,
  MenuItem,
  MenuSection,
  MenuSeparator,
  MenuTrigger,
  PresenceDot,
  Skeleton,
} from "@/ui";
import styles from "./StatusMenu.module.css";

const CapacityNotice = lazyPage(() => import("./CapacityNotice"), "CapacityNotice");
const PerformanceDialog = lazy(async () => ({ default: (await import("./PerformanceDialog")).PerformanceDialog }));

/** The user's status, and a menu to change it. Renders nothing for users who do not handle conversations. */
export function StatusMenu() {
  const presence = useAgentState((state) => state.presence);
  const isOffline = useOfflineStart(Boolean);
  if (!useCan("conversations:handle") || isOffline) return null;
  return presence ? <StatusControls current={statusOf(presence)} /> : <Skeleton width={104} height={28} />;
}

function StatusControls({ current }: { current: Status }) {
  const custom = useDirectory().data?.statuses ?? [{ name: "" }];
  const liveCount = useAgentState(({ active }) => Object.values(active).filter(({ live }) => live).length);
  const isBusy = useAgentState(({ active }) => Object.keys(active).length > 0);
  const [dialog, setDialog] = useState<"performance" | "audio" | "offline">();
  const [isPending, setPending] = useState(false);
  const isOffline = current.state === "offline";
  const statuses: Status[] = [
    { state: "available" },
    ...custom.map(({ name }) => ({ state: "away", reason: name }) as const),
    ...(isOffline ? [] : [{ state: "draining" } as const]),
    { state: "offline" },
  ];

  async function choose(status: Status) {
    if (statusId(status) === statusId(current)) return;
    if (status.state === "offline" && liveCount) return setDialog("offline");
    setPending(true);
    await setStatus(status);
    setPending(false);
  }

  const group = t("agent.status.title");
  useCommands([
    ...statuses.map((status) => ({
      id: `status.${statusId(status)}`,
      label: t("agent.status.set", { status: statusName(status) }),
      group,
      icon: CircleDot,
      run: () => choose(status),
    })),
    {
      id: "agent.performance",
      label: t("agent.performance.title"),
      group,
      icon: ChartNoAxesColumn,
      run: () => setDialog("performance"),
    },
  ]);

  return (
    <div className={styles.controls} data-offline={isOffline || undefined}>
      {isOffline && (
        <Button
          icon={Power}
          className={styles.goOnline}
          size="sm"
          isPending={isPending}
          onPress={() => choose({ state: "available" })}
        >
          {t("agent.status.goOnline")}
        </Button>
      )}
      <MenuTrigger>
        <Button
          variant="ghost"
          iconEnd={ChevronDown}
          aria-label={t("agent.status.current", { status: statusName(current) })}
        >
          <PresenceDot presence={STATUS_DOTS[current.state]} />
          <span className={styles.name}>{statusName(current)}</span>
        </Button>
        <Menu
          placement="bottom end"
          footer={
            current.state === "available" &&
            isBusy && (
              <Isolated>
                <CapacityNotice />
              </Isolated>
            )
          }
        >
          <MenuSection title={group} selectionMode="single" selectedKeys={[statusId(current)]}>
            {statuses.map((status) => (
              <MenuItem
                key={statusId(status)}
                id={statusId(status)}
                leading={
                  <span className={styles.dot}>
                    <PresenceDot presence={STATUS_DOTS[status.state]} />
                  </span>
                }
                description={status.state === "away" ? undefined : t(`agent.status.${status.state}.hint`)}
                onAction={() => choose(status)}
              >
                {statusName(status)}
              </MenuItem>
            ))}
          </MenuSection>
          <MenuSeparator />
          <MenuItem icon={ChartNoAxesColumn} onAction={() => setDialog("performance")}>
            {t("agent.performance.title")}
          </MenuItem>
          <MenuItem icon={Headset} onAction={() => setDialog("audio")}>
            {t("calls.audioSettings")}
          </MenuItem>
        </Menu>
      </MenuTrigger>
      <ConfirmDialog
        title={t("agent.status.confirmOffline")}
        confirmLabel={t("agent.status.goOffline")}
        isOpen={dialog === "offline"}
        onOpenChange={() => setDialog(undefined)}
        onConfirm={() => setStatus({ state: "offline" })}
      >
        {t("agent.status.offlineConsequence", { count: liveCount })}
      </ConfirmDialog>
      <Suspense>
        {dialog === "performance" && <PerformanceDialog onClose={() => setDialog(undefined)} />}
        {dialog === "audio" && <AudioSettingsDialog onClose={() => setDialog(undefined)} />}
      </Suspense>
    </div>
  );
}
