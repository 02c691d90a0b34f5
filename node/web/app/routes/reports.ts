import { createRoute } from "@tanstack/react-router";
import { loadCatalog } from "@/i18n";
import { lazyPage } from "@/navigation/lazyPage";
import { appRoute } from "./root";

const CATALOGS = ["reports", "insights", "settings", "schema"] as const;
const load = async () => (await Promise.all([import("@/reports/ReportsLayout"), ...CATALOGS.map(loadCatalog)]))[0];

export const reportsRoute = createRoute({
  getParentRoute: () => appRoute,
  path: "/reports/$",
  component: lazyPage(load, "ReportsLayout"),
});
