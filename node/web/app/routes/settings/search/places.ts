import type { Permission } from "@kaiwa/sdk";
import {
  Activity,
  ArrowUpDown,
  Bell,
  Bot,
  Building2,
  CalendarClock,
  CalendarRange,
  ClipboardCheck,
  Clock,
  Coins,
  Contact,
  FilePlus,
  Grid3x3,
  Layers,
  LayoutDashboard,
  type LucideIcon,
  MessagesSquare,
  Smile,
  Tags,
  Timer,
  Upload,
  UserRound,
  Users,
} from "lucide-react";
import type { Module } from "@/data";
import { isMessageKey, type MessageKey, t } from "@/i18n";
import { KNOWLEDGE_PAGES } from "@/knowledge/pages";
import { type Access, allowedPages, type Suffix } from "../pages";

/** A page that the search can find. */
export interface Place {
  href: string;
  title: string;
  /** The sections above it, such as Channels or Automation. */
  trail: string[];
  about: string;
  /** Other words for it. */
  synonyms: string;
  icon: LucideIcon;
  /** The name of its component in the index of fields. */
  source?: string;
  module?: Module;
}

type Row = [id: Suffix<MessageKey, "finder.page.">, href: string, LucideIcon, trail: MessageKey, needs: Permission[]];

const RANKS_CONTACTS: Permission[] = ["reports:read", "contacts:read", "conversations:read"];

/** The settings and reports that are part of other screens. The user needs all of the permissions. */
const ELSEWHERE: Row[] = [
  ["contact-import", "/contacts", Upload, "shell.nav.contacts", ["contacts:write", "contacts:merge"]],
  ["write-article", "/knowledge/articles/new", FilePlus, "shell.nav.knowledge", ["conversations:handle"]],
  ["article-order", "/knowledge/articles?reorder=yes", ArrowUpDown, "shell.nav.knowledge", ["content:write"]],
  ["category-order", "/knowledge/categories?reorder=yes", ArrowUpDown, "shell.nav.knowledge", ["content:write"]],
  ["schedules", "/reports/schedules", CalendarClock, "shell.nav.reports", ["reports:read", "settings:read"]],
  ["costs", "/reports/costs", Coins, "shell.nav.reports", ["reports:read", "settings:read"]],
  ["busiest-times", "/reports/busiest-times", Grid3x3, "shell.nav.reports", ["reports:read"]],
  ["agent-report", "/reports/agents", Users, "shell.nav.reports", ["reports:read"]],
  ["tag-report", "/reports/tags", Tags, "shell.nav.reports", ["reports:read"]],
  ["sla-report", "/reports/sla", Timer, "shell.nav.reports", ["reports:read"]],
  ["satisfaction-report", "/reports/satisfaction", Smile, "shell.nav.reports", ["reports:read"]],
  ["overview-report", "/reports/overview", LayoutDashboard, "shell.nav.reports", ["reports:read"]],
  ["queue-report", "/reports/queues", Layers, "shell.nav.reports", ["reports:read"]],
  ["channel-report", "/reports/channels", MessagesSquare, "shell.nav.reports", ["reports:read"]],
  ["time-report", "/reports/workload", Clock, "shell.nav.reports", ["reports:read"]],
  ["bot-report", "/reports/bots", Bot, "shell.nav.reports", ["reports:read"]],
  ["backlog", "/reports/overview?chart=backlog", LayoutDashboard, "shell.nav.reports", ["reports:read"]],
  ["reopen-rate", "/reports/overview?chart=reopen_rate", LayoutDashboard, "shell.nav.reports", ["reports:read"]],
  ["top-customers", "/reports/customers", Contact, "shell.nav.reports", RANKS_CONTACTS],
  ["top-companies", "/reports/companies", Building2, "shell.nav.reports", RANKS_CONTACTS],
  ["wallboard", "/live", Activity, "shell.nav.live", ["reports:read"]],
  ["workforce", "/workforce", CalendarRange, "shell.nav.workforce", ["workforce:read"]],
  ["quality", "/quality/scorecards", ClipboardCheck, "shell.nav.quality", ["quality:manage"]],
];

function synonymsOf(id: string): string {
  const key = `finder.words.${id}`;
  return isMessageKey(key) ? t(key) : "";
}

/** Returns the pages that a user may open. It needs the catalogs `settings`, `knowledge` and `finder`. */
export function placesFor(access: Access): Place[] {
  const can = (permission: Permission) => access.permissions.includes(permission);
  const settings = (["settings", "automation"] as const).flatMap((area) =>
    allowedPages(area, access).map(({ id, group, icon, component, module }) => ({
      href: `/${area}/${id}`,
      title: t(`settings.page.${id}`),
      trail: [t(area === "settings" ? `settings.group.${group}` : "shell.nav.automation")],
      about: t(`settings.about.${id}`),
      synonyms: synonymsOf(id),
      icon,
      source: component.displayName,
      module,
    })),
  );
  const knowledge = KNOWLEDGE_PAGES.filter(({ needs }) => needs.some(can)).map((page) => ({
    href: `/knowledge/${page.id}`,
    title: t(page.title),
    trail: [t("shell.nav.knowledge")],
    about: page.description ? t(page.description) : "",
    synonyms: synonymsOf(page.id),
    icon: page.icon,
    // Agents get a reader without these fields.
    source: can("content:write") || can("settings:read") ? page.component.displayName : undefined,
  }));
  const account = {
    href: "/account",
    title: t("shell.account"),
    trail: [],
    about: "",
    synonyms: synonymsOf("account"),
    icon: UserRound,
    source: "AccountPage",
  };
  const notifications = {
    href: "/account/notifications",
    title: t("agent.notice.preferences"),
    trail: [t("shell.account")],
    about: "",
    synonyms: synonymsOf("notifications"),
    icon: Bell,
    source: "NotificationsPage",
  };
  const elsewhere = ELSEWHERE.filter(([, , , , needs]) => needs.every(can)).map(([id, href, icon, trail]) => ({
    href,
    title: t(`finder.page.${id}`),
    trail: [t(trail)],
    about: "",
    synonyms: synonymsOf(id),
    icon,
    module: id === "workforce" || id === "quality" ? id : undefined,
  }));
  return [...settings, ...knowledge, account, notifications, ...elsewhere];
}
