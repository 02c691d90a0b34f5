import { createRoute } from "@tanstack/react-router";
import { loadCatalog } from "@/i18n";
import { lazyPage } from "@/shell/lazyPage";
import { appRoute } from "@/shell/routes";

const CATALOGS = ["reports", "insights", "settings", "schema"] as const;
const load = async () => (await Promise.all([import("./ReportsLayout"), ...CATALOGS.map(loadCatalog)]))[0];

export const reportsRoute = createRoute({
  getParentRoute: () => appRoute,
  path: "/reports/$",
  component: lazyPage(load, "ReportsLayout"),
});
