import { createRoute } from "@tanstack/react-router";
import { withCatalogs } from "@/i18n";
import { lazyPage } from "@/shell/lazyPage";
import { appRoute } from "@/shell/routes";

const load = () => withCatalogs(import("./QualityLayout"), "quality", "settings", "schema");

export const qualityRoute = createRoute({
  getParentRoute: () => appRoute,
  path: "/quality/$",
  component: lazyPage(load, "QualityLayout"),
});
