import {
  CalendarRange,
  ChartSpline,
  Clock,
  Contact,
  FileText,
  History,
  type LucideIcon,
  SlidersHorizontal,
  Target,
  UsersRound,
} from "lucide-react";
import type { ComponentType } from "react";
import { withCatalogs } from "@/i18n";
import type { AreaPage } from "@/navigation/AreaLayout";
import { lazyPage } from "@/navigation/lazyPage";

function plannerPage<Id extends string>(id: Id, icon: LucideIcon, load: () => Promise<ComponentType>) {
  const component = lazyPage(async () => ({ Page: await withCatalogs(load(), "planning") }), "Page");
  return { id, icon, component, title: `workforce.page.${id}`, needs: ["workforce:read"] } as const;
}

export const PLAN_PAGES = [
  plannerPage("forecast", ChartSpline, async () => (await import("./forecast/ForecastPage")).ForecastPage),
  plannerPage("staffing", UsersRound, async () => (await import("./staffing/StaffingPage")).StaffingPage),
  plannerPage("schedule", CalendarRange, async () => (await import("./schedule/SchedulePage")).SchedulePage),
].map((page): AreaPage => ({ ...page, group: "workforce.group.plan" }));

export const SETUP_PAGES = [
  plannerPage("history", History, async () => (await import("./forecast/HistoryPage")).HistoryPage),
  plannerPage(
    "adjustments",
    SlidersHorizontal,
    async () => (await import("./forecast/AdjustmentsPage")).AdjustmentsPage,
  ),
  plannerPage("goals", Target, async () => (await import("./setup/GoalsPage")).GoalsPage),
  plannerPage("contracts", FileText, async () => (await import("./setup/ContractsPage")).ContractsPage),
  plannerPage("templates", Clock, async () => (await import("./setup/TemplatesPage")).TemplatesPage),
  plannerPage("people", Contact, async () => (await import("./setup/PeoplePage")).PeoplePage),
].map((page): AreaPage => ({ ...page, group: "workforce.group.setup", description: `workforce.about.${page.id}` }));
