import { ChartNoAxesColumn, ChevronDown, CircleDot, Headset, Plane, Power } from "lucide-react";
import { lazy, Suspense, useState } from "react";
import { absenceLabel } from "@/agent/outOfOffice";
import {
  awayStatuses,
  BUSY,
  STATUS_DOTS,
  type Status,
  setStatus,
  statusId,
  statusName,
  statusOf,
} from "@/agent/status";
import { AudioSettingsDialog } from "@/calls/lazy";
import { useAgentState, useCan, useDirectory, useNames, useOfflineStart, useSession } from "@/data";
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
const OutOfOfficeDialog = lazy(async () => ({
  default: (await import("@/conversation/dialogs/OutOfOfficeDialog")).OutOfOfficeDialog,
}));

function hintOf(status: Status): string | undefined {
  if (status.state !== "away") return t(`agent.status.${status.state}.hint`);
  return status.reason === BUSY.reason ? t("agent.status.busy.hint") : undefined;
}

/** The user's status, and a menu to change it. Renders nothing for users who do not handle conversations. */
export function StatusMenu() {
  const presence = useAgentState((state) => state.presence);
  const isOffline = useOfflineStart(Boolean);
  if (!useCan("conversations:handle") || isOffline) return null;
  return presence ? <StatusControls current={statusOf(presence)} /> : <Skeleton width={104} height={28} />;
}

function StatusControls({ current }: { current: Status }) {
  const custom = useDirectory().data?.statuses;
  const me = useSession().agent;
  const absence = absenceLabel(useNames().member(me));
  const liveCount = useAgentState(({ active }) => Object.values(active).filter(({ live }) => live).length);
  const isBusy = useAgentState(({ active }) => Object.keys(active).length > 0);
  const [dialog, setDialog] = useState<"performance" | "audio" | "offline" | "absence">();
  const [isPending, setPending] = useState(false);
  const isOffline = current.state === "offline";
  const currentName = isOffline && absence ? t("agent.absence") : statusName(current);
  const statuses: Status[] = [
    { state: "available" },
    ...awayStatuses(custom),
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
      id: "agent.absence",
      label: t("agent.absence"),
      detail: absence && t("agent.absence.isOn"),
      keywords: t("agent.absence.keywords"),
      group,
      icon: Plane,
      run: () => setDialog("absence"),
    },
    {
      id: "agent.performance",
      label: t("agent.performance.title"),
      keywords: t("agent.performance.keywords"),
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
        <Button variant="ghost" iconEnd={ChevronDown} aria-label={t("agent.status.current", { status: currentName })}>
          <PresenceDot presence={STATUS_DOTS[current.state]} />
          <span className={styles.name}>{currentName}</span>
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
                description={hintOf(status)}
                onAction={() => choose(status)}
              >
                {statusName(status)}
              </MenuItem>
            ))}
          </MenuSection>
          <MenuSeparator />
          <MenuItem
            icon={Plane}
            description={t(absence ? "agent.absence.onHint" : "agent.absence.hint")}
            onAction={() => setDialog("absence")}
          >
            {absence ?? t("agent.absence")}
          </MenuItem>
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
        {dialog === "absence" && me && <OutOfOfficeDialog agent={me} onClose={() => setDialog(undefined)} />}
      </Suspense>
    </div>
  );
}
