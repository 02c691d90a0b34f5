import { createRoute } from "@tanstack/react-router";
import { withCatalogs } from "@/i18n";
import { lazyPage } from "@/navigation/lazyPage";
import { appRoute } from "./root";

const load = () => withCatalogs(import("@/quality/QualityLayout"), "quality", "reports", "settings", "schema");

export const qualityRoute = createRoute({
  getParentRoute: () => appRoute,
  path: "/quality/$",
  component: lazyPage(load, "QualityLayout"),
});
