import { Link } from "@tanstack/react-router";
import { ChevronDown, Plus } from "lucide-react";
import { memo, useLayoutEffect, useRef } from "react";
import { t } from "@/i18n";
import { ChannelIcon, DialogTrigger, ErrorState, formatNumber, IconButton, Popover, Skeleton } from "@/ui";
import { prefetchList } from "../list/queries";
import { keepPins } from "../location";
import { viewIcon } from "./icons";
import { groupOf, useViewOrder, useViews, type View, viewName } from "./queries";
import styles from "./ViewNav.module.css";

const GROUPS = ["personal", "shared", "queue", "team", "channel"] as const;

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
      data-view={view.id}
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
  const sorted = useViewOrder();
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
  const links = (members?: View[]) =>
    sorted(members).map((view) => <ViewLink key={view.id} view={view} onNavigate={onNavigate} />);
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

/** Keeps the link of the open view, and the first of the others that fit beside it in full. Hides the rest. */
function hideOverflow(row: HTMLElement, current: string): void {
  const links = [...row.querySelectorAll("a")].map((link) => ({
    link,
    width: link.getBoundingClientRect().width,
    isOpen: link.dataset.view === current,
  }));
  let room = row.getBoundingClientRect().width - (links.find(({ isOpen }) => isOpen)?.width ?? 0);
  for (const { link, width, isOpen } of links) {
    if (!isOpen) room -= width;
    link.toggleAttribute("data-overflow", !isOpen && room <= 0);
  }
}

/** The folded form of `ViewNav`: one row with the main views and those that have work in them, and a menu with all. */
export function ViewTabs({ current, isMenuOpen, onMenuOpenChange, onCreate }: ViewTabsProps) {
  const all = useViews().data ?? [];
  const sorted = useViewOrder();
  const row = useRef<HTMLDivElement>(null);
  // Counts change the links' widths, so this follows every render.
  useLayoutEffect(() => {
    const element = row.current;
    if (!element) return;
    const observer = new ResizeObserver(() => hideOverflow(element, current));
    for (const part of [element, ...element.children]) observer.observe(part);
    return () => observer.disconnect();
  });
  if (!all.length) return null;
  // Queues, teams and channels only divide up what All counts.
  const views = sorted(all.filter(({ kind }) => kind === "built_in" || kind === "saved"));
  const shown = new Set([
    ...views.filter(({ id }) => ALWAYS_SHOWN.includes(id)),
    ...all.filter(({ id }) => id === current),
    ...views.filter(({ id, count }) => count && !ALWAYS_SHOWN.includes(id)).slice(0, COUNTED_MAX),
  ]);
  return (
    <nav aria-label={t("inbox.views.title")} className={styles.tabs}>
      <div ref={row} className={styles.row}>
        {[...shown].map((view) => (
          <ViewLink key={view.id} view={view} />
        ))}
      </div>
      <DialogTrigger isOpen={isMenuOpen} onOpenChange={onMenuOpenChange}>
        <IconButton size="sm" icon={ChevronDown} label={t("inbox.views.more")} className={styles.more} />
        <Popover label={t("inbox.views.title")} placement="bottom end" className={styles.menu}>
          <ViewNav onNavigate={() => onMenuOpenChange(false)} onCreate={onCreate} />
        </Popover>
      </DialogTrigger>
    </nav>
  );
}
