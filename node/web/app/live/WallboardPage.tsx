import { useNavigate, useSearch } from "@tanstack/react-router";
import { Maximize2, Minimize2 } from "lucide-react";
import { useCallback, useEffect, useState } from "react";
import * as Aria from "react-aria-components";
import { GoalMeter, goalLabel, isBelowGoal, Stat, Stats } from "@/charts";
import { useCan, useNames, useWallboard } from "@/data";
import { t } from "@/i18n";
import { Banner, Button, ErrorState, formatNumber, formatTime, PageHeader, Skeleton } from "@/ui";
import { Adherence } from "./Adherence";
import { AgentSheet } from "./AgentSheet";
import { AgentGrid, AgentTable } from "./Agents";
import { ConversationSheet } from "./ConversationSheet";
import styles from "./Live.module.css";
import { LiveLayout } from "./LiveLayout";
import { LongestWaits } from "./LongestWaits";
import { duration, isOverTarget, percent, type Wallboard } from "./model";
import { Queues } from "./Queues";

/** After this long without an update, the page says that its numbers are out of date. */
const STALE_AFTER_MS = 5000;

/** Returns whether `version` has not changed for `STALE_AFTER_MS`. */
function useIsStale(version?: number): boolean {
  const [stale, setStale] = useState<number>();
  useEffect(() => {
    const timer = setTimeout(setStale, STALE_AFTER_MS, version);
    return () => clearTimeout(timer);
  }, [version]);
  return version !== undefined && stale === version;
}

function useShow() {
  const navigate = useNavigate({ from: "/live" });
  return useCallback(
    (change: { mode?: "tv"; agent?: string; conversation?: string }): void =>
      void navigate({ search: (search) => ({ ...search, ...change }), replace: true }),
    [navigate],
  );
}

export function WallboardPage() {
  const { mode } = useSearch({ from: "/app/live" });
  const show = useShow();
  function setTv(isTv: boolean) {
    show({ mode: isTv ? "tv" : undefined });
    // TV mode also works in a window, where the browser refuses full screen.
    (isTv ? document.documentElement.requestFullscreen?.() : document.exitFullscreen?.())?.catch(() => {});
  }

  if (mode === "tv")
    return (
      <Aria.Modal isOpen onOpenChange={setTv} className={styles.tv}>
        <Aria.Dialog aria-label={t("live.wallboard")} className={styles.page}>
          <PageHeader title={t("live.wallboard")}>
            <Button slot="close" variant="ghost" size="sm" icon={Minimize2}>
              {t("live.tv.exit")}
            </Button>
          </PageHeader>
          <div className={styles.content}>
            <Board isTv />
          </div>
        </Aria.Dialog>
      </Aria.Modal>
    );
  const tvButton = (
    <Button size="sm" icon={Maximize2} className={styles.wideOnly} onPress={() => setTv(true)}>
      {t("live.tv.enter")}
    </Button>
  );
  return (
    <LiveLayout tab="wallboard" actions={tvButton}>
      <Board isTv={false} />
    </LiveLayout>
  );
}

function Board({ isTv }: { isTv: boolean }) {
  const search = useSearch({ from: "/app/live" });
  const show = useShow();
  const canRead = useCan("conversations:read");
  const { agentName, queueName, member } = useNames();
  const { data, error, refetch } = useWallboard();
  // The wallboard has a bot's permanent name.
  const board = data && {
    ...data,
    agents: data.agents.map((agent) => (member(agent.id)?.bot ? { ...agent, name: agentName(agent.id) } : agent)),
  };
  const isStale = useIsStale(board?.at_ms);
  if (!board) return error ? <ErrorState error={error} onRetry={refetch} /> : <Skeleton height={180} />;

  const openConversation = canRead ? (conversation: string) => show({ conversation, agent: undefined }) : undefined;
  const openAgent = canRead ? (id: string) => show({ agent: id }) : undefined;
  const agent = board.agents.find(({ id }) => id === search.agent);
  const waits = board.longest.map((wait) => ({
    ...wait,
    detail: queueName(wait.queue),
    isLate: board.queues.some(({ id, sla_threshold_ms }) => id === wait.queue && wait.waited_ms > sla_threshold_ms),
  }));
  return (
    <>
      {(error || isStale) && <Banner tone="danger">{t("live.stale", { time: formatTime(board.at_ms) })}</Banner>}
      <Totals board={board} />
      <div className={styles.board}>
        <Queues queues={board.queues} isTv={isTv} onOpen={openConversation} />
        <div className={styles.side}>
          <LongestWaits waits={waits} onOpen={openConversation} />
          <Adherence now={board.at_ms} onOpen={openAgent} />
        </div>
        {isTv ? <AgentGrid board={board} /> : <AgentTable board={board} onOpen={openAgent} />}
      </div>
      {agent && openConversation && (
        <AgentSheet
          agent={agent}
          now={board.at_ms}
          onOpen={openConversation}
          onClose={() => show({ agent: undefined })}
        />
      )}
      {search.conversation && (
        <ConversationSheet id={search.conversation} onClose={() => show({ conversation: undefined })} />
      )}
    </>
  );
}

function Totals({ board: { now, recent, queues, from_ms, service_level_goal: goal } }: { board: Wallboard }) {
  const since = t("live.since", { time: formatTime(from_ms) });
  const late = queues.filter(isOverTarget).length;
  const againstGoal = goal && (
    <>
      <GoalMeter share={recent.service_level} goal={goal} />
      {goalLabel(goal)} · {since}
    </>
  );
  const alarms: Record<string, boolean> = {
    longestWait: late > 0,
    serviceLevel: isBelowGoal(recent.service_level, goal),
  };
  const tiles = [
    { id: "waiting", value: formatNumber(now.waiting), detail: t("live.offers", { count: now.offers }) },
    { id: "longestWait", value: duration(now.longest_wait_ms), detail: t("live.lateQueues", { count: late }) },
    { id: "serving", value: formatNumber(now.serving), detail: t("live.now") },
    { id: "available", value: formatNumber(now.available), detail: t("live.now") },
    { id: "serviceLevel", value: percent(recent.service_level), detail: againstGoal ?? since },
    { id: "answerSpeed", value: duration(recent.average_speed_of_answer_ms), detail: since },
    { id: "abandoned", value: formatNumber(recent.abandoned), detail: since },
    { id: "occupancy", value: percent(recent.occupancy), detail: since },
  ] as const;
  return (
    <Stats>
      {tiles.map(({ id, ...tile }) => (
        <Stat
          key={id}
          {...tile}
          label={t(`live.metric.${id}`)}
          definition={t(`live.definition.${id}`)}
          tone={alarms[id] ? "danger" : undefined}
        />
      ))}
    </Stats>
  );
}
