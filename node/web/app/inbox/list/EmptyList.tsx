import { Layers, ListFilter, Unplug } from "lucide-react";
import type { ReactNode } from "react";
import { setStatus, statusName, statusOf } from "@/agent/status";
import { useAdministrators, useAgentState, useCan, useResources, useSession } from "@/data";
import { isMessageKey, t } from "@/i18n";
import { Button, EmptyState, LinkButton } from "@/ui";
import { useOpenView } from "../location";
import { viewIcon } from "../views/icons";
import { useViews, type View } from "../views/queries";

function NoQueue() {
  const { agent } = useSession();
  const canJoin = useCan("members:write");
  const names = useAdministrators();
  return (
    <EmptyState
      icon={Layers}
      title={t("inbox.empty.noQueue")}
      description={canJoin ? t("inbox.empty.noQueueSelf") : t("inbox.empty.noQueueAsk", { names })}
      action={canJoin && <LinkButton href={`/settings/people/${agent}`}>{t("inbox.empty.chooseQueues")}</LinkButton>}
    />
  );
}

/** Says whether new conversations will reach the user, and what to do if not. */
function NothingAssigned({ view }: { view: View }) {
  const count = useViews().data?.find(({ id }) => id === "unassigned")?.count;
  const openView = useOpenView();
  const { inbox } = useSession();
  const presence = useAgentState((state) => state.presence);
  const handles = useCan("conversations:handle");
  if (count) {
    return (
      <EmptyState
        icon={viewIcon(view)}
        title={t("inbox.empty.nothingAssigned")}
        description={t("inbox.empty.waiting", { count })}
        action={
          <Button variant="primary" onPress={() => openView("unassigned")}>
            {t("inbox.empty.viewUnassigned")}
          </Button>
        }
      />
    );
  }
  if (!handles) {
    return (
      <EmptyState
        icon={viewIcon(view)}
        title={t("inbox.empty.nothingAssigned")}
        description={t("inbox.empty.readOnly")}
        action={<Button onPress={() => openView("all")}>{t("inbox.empty.viewAll")}</Button>}
      />
    );
  }
  if (inbox?.queues.length === 0) return <NoQueue />;
  const status = presence && statusOf(presence);
  const isPaused = status && status.state !== "available";
  return (
    <EmptyState
      icon={viewIcon(view)}
      title={t("inbox.empty.mine")}
      description={isPaused ? t("inbox.empty.paused", { status: statusName(status) }) : t("inbox.empty.mineHint")}
      action={isPaused && <Button onPress={() => setStatus({ state: "available" })}>{t("inbox.empty.resume")}</Button>}
    />
  );
}

/** Replaces `children` if the workspace has no widget either. */
function UnlessNoWidget({ children }: { children: ReactNode }) {
  const { data, isPending } = useResources("widget");
  const canConnect = useCan("settings:write");
  const names = useAdministrators();
  if (isPending) return null;
  if (data?.length !== 0) return children;
  return (
    <EmptyState
      icon={Unplug}
      title={t("inbox.empty.noChannel")}
      description={canConnect ? t("inbox.empty.noChannelSelf") : t("inbox.empty.noChannelAsk", { names })}
      action={
        canConnect && (
          <LinkButton variant="primary" href="/settings/channels">
            {t("conversation.new.connect")}
          </LinkButton>
        )
      }
    />
  );
}

interface EmptyListProps {
  view: View;
  /** Given if the user has filtered the list. */
  onReset?: () => void;
}

/** Explains why a list is empty. */
export function EmptyList(props: EmptyListProps) {
  const views = useViews().data ?? [];
  // Every workspace has the view of web chat, and the API can start conversations without any channel.
  const isReachable = views.some(({ kind, id, count }) => count || (kind === "channel" && id !== "channel-web_chat"));
  const awaitsWork = !props.onReset && ["mine", "unassigned", "all"].includes(props.view.id);
  const reason = <Reason {...props} />;
  return awaitsWork && !isReachable ? <UnlessNoWidget>{reason}</UnlessNoWidget> : reason;
}

function Reason({ view, onReset }: EmptyListProps) {
  const { inbox, all_queues } = useSession();
  const reads = useCan("conversations:read");
  const seesNoQueue = !reads && inbox?.queues.length === 0 && !inbox.shared_queues?.length;
  if (seesNoQueue && !["mentions", "following", "starred", "drafts", "recent", "sent"].includes(view.id))
    return <NoQueue />;
  if (onReset)
    return (
      <EmptyState
        icon={ListFilter}
        title={t("inbox.empty.filtered")}
        action={<Button onPress={onReset}>{t("inbox.filter.clear")}</Button>}
      />
    );
  if (view.id === "mine") return <NothingAssigned view={view} />;
  const isOwnQueues = view.id === "unassigned" && !(reads && all_queues);
  const title = isOwnQueues ? "inbox.empty.unassignedOwn" : `inbox.empty.${view.id}`;
  const hint = `inbox.empty.${view.id}Hint`;
  const otherHint = reads || inbox?.shared_queues ? "inbox.empty.otherHint" : "inbox.empty.restricted";
  return (
    <EmptyState
      icon={viewIcon(view)}
      title={t(isMessageKey(title) ? title : "inbox.empty.other")}
      description={t(isMessageKey(hint) ? hint : otherHint)}
    />
  );
}
