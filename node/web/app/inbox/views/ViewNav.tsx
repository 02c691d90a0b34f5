import { Link } from "@tanstack/react-router";
import { ChevronDown, Plus } from "lucide-react";
import { memo } from "react";
import { t } from "@/i18n";
import { Button, ChannelIcon, DialogTrigger, ErrorState, formatNumber, Popover, Skeleton } from "@/ui";
import { prefetchList } from "../list/queries";
import { keepPins } from "../location";
import { viewIcon } from "./icons";
import { useViews, type View, viewName } from "./queries";
import styles from "./ViewNav.module.css";

const GROUPS = ["personal", "shared", "queue", "team", "channel"] as const;

function groupOf({ kind, shared }: View) {
  if (kind !== "saved") return kind;
  return shared ? "shared" : "personal";
}

const ViewLink = memo(function ViewLink({ view, onNavigate }: { view: View; onNavigate?: () => void }) {
  const Icon = viewIcon(view);
  const prefetch = () => prefetchList(view.filter);
  return (
    <Link
      to="/inbox/$view"
      params={{ view: view.id }}
      search={keepPins}
      activeOptions={{ includeSearch: false }}
      className={styles.item}
      onClick={onNavigate}
      onPointerEnter={prefetch}
      onFocus={prefetch}
    >
      {view.kind === "channel" ? <ChannelIcon channel={view.filter.channel ?? view.name} /> : <Icon />}
      <span className="truncate">{viewName(view)}</span>{" "}
      {view.count ? <span className={styles.count}>{formatNumber(view.count, { notation: "compact" })}</span> : null}
    </Link>
  );
});

/** All views, grouped by kind. */
export function ViewNav({ onNavigate, onCreate }: { onNavigate?: () => void; onCreate: () => void }) {
  const { data: views, error, refetch } = useViews();
  if (!views && error) return <ErrorState compact title={t("inbox.views.error")} onRetry={refetch} />;
  if (!views)
    return (
      <div className={styles.loading}>
        {[90, 130, 110, 100, 70].map((width) => (
          <Skeleton key={width} width={width} />
        ))}
      </div>
    );
  const groups = Map.groupBy(views, groupOf);
  const links = (members: View[] = []) =>
    members.map((view) => <ViewLink key={view.id} view={view} onNavigate={onNavigate} />);
  return (
    <nav aria-label={t("inbox.views.title")} className={styles.nav}>
      {links(groups.get("built_in"))}
      {GROUPS.filter((group) => group === "personal" || groups.has(group)).map((group) => (
        <details key={group} open className={styles.group}>
          <summary>
            {t(`inbox.group.${group}`)}
            <ChevronDown size={12} className={styles.chevron} />
          </summary>
          {links(groups.get(group))}
          {group === "personal" && (
            <button type="button" className={styles.item} onClick={onCreate}>
              <Plus />
              {t("inbox.views.new")}
            </button>
          )}
        </details>
      ))}
    </nav>
  );
}

const ALWAYS_SHOWN = ["mine", "unassigned", "all"];
/** The most other views that `ViewTabs` shows for their count. */
const COUNTED_MAX = 6;

interface ViewTabsProps {
  /** The ID of the open view. */
  current: string;
  isMenuOpen: boolean;
  onMenuOpenChange: (isOpen: boolean) => void;
  onCreate: () => void;
}

/** The folded form of `ViewNav`: the most used views, those that have work in them, and a menu with all of them. */
export function ViewTabs({ current, isMenuOpen, onMenuOpenChange, onCreate }: ViewTabsProps) {
  const views = useViews().data;
  if (!views) return null;
  const main = views.filter(({ id }) => ALWAYS_SHOWN.includes(id));
  // Queues, teams and channels only divide up what All counts.
  const counted = views
    .filter((view) => view.count && ["built_in", "saved"].includes(view.kind) && !main.includes(view))
    .slice(0, COUNTED_MAX);
  const others = views.filter((view) => counted.includes(view) || (view.id === current && !main.includes(view)));
  return (
    <nav aria-label={t("inbox.views.title")} className={styles.tabs}>
      {main.map((view) => (
        <ViewLink key={view.id} view={view} />
      ))}
      <DialogTrigger isOpen={isMenuOpen} onOpenChange={onMenuOpenChange}>
        <Button
          variant="ghost"
          size="sm"
          iconEnd={ChevronDown}
          aria-label={t("inbox.views.more")}
          className={styles.more}
        >
          {t("common.more")}
        </Button>
        <Popover label={t("inbox.views.title")} className={styles.menu}>
          <ViewNav onNavigate={() => onMenuOpenChange(false)} onCreate={onCreate} />
        </Popover>
      </DialogTrigger>
      {others.map((view) => (
        <ViewLink key={view.id} view={view} />
      ))}
    </nav>
  );
}
