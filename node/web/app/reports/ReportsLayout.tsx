import { useMatch, useNavigate } from "@tanstack/react-router";
import {
  BookDashed,
  Bookmark,
  Bot,
  Building2,
  CalendarCheck,
  CalendarClock,
  ClipboardCheck,
  Clock,
  Coins,
  Contact,
  Grid3x3,
  HeartCrack,
  Layers,
  LayoutDashboard,
  MessagesSquare,
  Shapes,
  Smile,
  Tags,
  Timer,
  TrendingUp,
  User,
  Users,
} from "lucide-react";
import { type ReactElement, useEffect } from "react";
import { Link } from "react-aria-components";
import { useCan, useIsListed } from "@/data";
import { PageContext } from "@/forms";
import { useSavedPages } from "@/forms/SavedPages";
import { t } from "@/i18n";
import styles from "@/navigation/AreaLayout.module.css";
import { ForbiddenPage } from "@/navigation/ForbiddenPage";
import { NotFoundPage } from "@/navigation/StatusPages";
import { useIsPhone } from "@/ui";
import { AdherencePage } from "./AdherencePage";
import { BusiestTimesPage } from "./BusiestTimesPage";
import { CostsPage } from "./CostsPage";
import { ChurnRiskPage } from "./insights/ChurnRiskPage";
import { ContentGapsPage } from "./insights/ContentGapsPage";
import { TopicsPage } from "./insights/TopicsPage";
import { DIMENSIONS, LISTS } from "./model";
import { ReportPage } from "./ReportPage";
import { SchedulesPage } from "./SchedulesPage";

const PAGES = [
  { id: "overview", group: "conversations", icon: LayoutDashboard },
  { id: "busiest-times", group: "conversations", icon: Grid3x3 },
  { id: "queues", group: "conversations", icon: Layers },
  { id: "channels", group: "conversations", icon: MessagesSquare },
  { id: "tags", group: "conversations", icon: Tags },
  { id: "customers", group: "insights", icon: Contact },
  { id: "companies", group: "insights", icon: Building2 },
  { id: "topics", group: "insights", icon: Shapes },
  { id: "content-gaps", group: "insights", icon: BookDashed },
  { id: "churn-risk", group: "insights", icon: HeartCrack },
  { id: "agents", group: "people", icon: User },
  { id: "teams", group: "people", icon: Users },
  { id: "workload", group: "people", icon: Clock },
  { id: "adherence", group: "people", icon: CalendarCheck, module: "workforce" },
  { id: "bots", group: "people", icon: Bot },
  { id: "sla", group: "results", icon: Timer },
  { id: "satisfaction", group: "results", icon: Smile },
  { id: "quality", group: "results", icon: ClipboardCheck, module: "quality" },
  { id: "business", group: "results", icon: TrendingUp },
  { id: "schedules", group: "manage", icon: CalendarClock },
  { id: "costs", group: "manage", icon: Coins },
] as const;

const SPECIAL_PAGES: Record<string, () => ReactElement> = {
  "busiest-times": BusiestTimesPage,
  topics: TopicsPage,
  "content-gaps": ContentGapsPage,
  "churn-risk": ChurnRiskPage,
  adherence: AdherencePage,
  schedules: SchedulesPage,
  costs: CostsPage,
};

/** The URL parameters that carry over from one report to another. */
const SHARED = new Set([
  "period",
  "from",
  "to",
  "compare",
  "time_zone",
  "columns",
  ...DIMENSIONS,
  ...Object.values(LISTS),
]);

/** The navigation and the current page of Reports. A phone shows one of the two at a time. */
export function ReportsLayout(): ReactElement {
  const match = useMatch({ strict: false });
  const [id, ...segments] = ((match.params as { _splat?: string })._splat ?? "").split("/").filter(Boolean);
  const search = new URLSearchParams(match.search as Record<string, string>);
  const shared = new URLSearchParams([...search].filter(([name]) => SHARED.has(name)));
  const navigate = useNavigate();
  const isPhone = useIsPhone();
  const canRead = useCan("reports:read");
  const canManage = useCan("settings:read");
  const [readsContacts, readsConversations] = [useCan("contacts:read"), useCan("conversations:read")];
  const allowed: Record<string, boolean> = {
    adherence: useCan("workforce:read"),
    "churn-risk": readsContacts,
    customers: readsContacts && readsConversations,
    companies: readsContacts && readsConversations,
  };
  const pages = PAGES.filter(({ id, group }) => allowed[id] ?? (canManage || group !== "manage"));
  const page = pages.find((page) => page.id === id);
  const saved = useSavedPages("reports");
  const isListed = useIsListed();
  const listed = pages.filter((one) => one === page || isListed(one));
  useEffect(() => {
    if (!id && !isPhone) void navigate({ href: "/reports/overview", replace: true });
  }, [id, isPhone, navigate]);

  if (!canRead) return <ForbiddenPage />;
  const Heading = page ? "h2" : "h1";
  const Content = (page && SPECIAL_PAGES[page.id]) ?? ReportPage;
  const location = page && {
    base: `/reports/${page.id}`,
    segments,
    search,
    title: t(`reports.page.${page.id}`),
    description: page.group === "manage" || page.group === "insights" ? t(`reports.about.${page.id}`) : undefined,
    icon: page.icon,
  };
  return (
    <div className={styles.layout}>
      {!(isPhone && id) && (
        <nav aria-label={t("shell.nav.reports")} className={styles.nav}>
          <Heading className={styles.title}>{t("shell.nav.reports")}</Heading>
          <div className={styles.groups}>
            {saved.length > 0 && (
              <div>
                <h2 className={styles.group}>{t("reports.group.saved")}</h2>
                {saved.map(({ name, path }) => (
                  <Link key={name} href={path} className={styles.link}>
                    <Bookmark />
                    <span className="truncate">{name}</span>
                  </Link>
                ))}
              </div>
            )}
            {[...Map.groupBy(listed, ({ group }) => group)].map(([group, members]) => (
              <div key={group}>
                <h2 className={styles.group}>{t(`reports.group.${group}`)}</h2>
                {members.map((member) => (
                  <Link
                    key={member.id}
                    href={`/reports/${member.id}${shared.size && group !== "manage" ? `?${shared}` : ""}`}
                    aria-current={member === page ? "page" : undefined}
                    className={styles.link}
                  >
                    <member.icon />
                    <span className="truncate">{t(`reports.page.${member.id}`)}</span>
                  </Link>
                ))}
              </div>
            ))}
          </div>
        </nav>
      )}
      <div className={styles.content}>
        {location ? (
          <PageContext key={id} value={location}>
            <Content />
          </PageContext>
        ) : (
          id && <NotFoundPage />
        )}
      </div>
    </div>
  );
}
