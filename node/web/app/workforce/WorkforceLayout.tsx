import { CalendarCheck, CalendarDays } from "lucide-react";
import type { ReactElement } from "react";
import { ModuleNotice } from "@/forms/modules";
import { withCatalogs } from "@/i18n";
import { AreaLayout, type AreaPage } from "@/navigation/AreaLayout";
import { lazyPage } from "@/navigation/lazyPage";
import { PLAN_PAGES, SETUP_PAGES } from "./plannerPages";

const PAGES: AreaPage[] = [
  ...PLAN_PAGES,
  {
    id: "requests",
    title: "workforce.page.requests",
    group: "workforce.group.team",
    icon: CalendarCheck,
    needs: ["workforce:manage"],
    component: lazyPage(() => withCatalogs(import("./shifts/RequestsPage"), "shifts", "planning"), "RequestsPage"),
  },
  {
    id: "my-schedule",
    title: "workforce.page.mySchedule",
    group: "workforce.group.mine",
    icon: CalendarDays,
    needs: ["conversations:handle"],
    component: lazyPage(() => withCatalogs(import("./shifts/MySchedulePage"), "shifts"), "MySchedulePage"),
  },
  ...SETUP_PAGES,
];

export function WorkforceLayout(): ReactElement {
  return (
    <AreaLayout
      area="workforce"
      pages={PAGES}
      sharedParameters={["week"]}
      notice={<ModuleNotice module="workforce" />}
    />
  );
}
