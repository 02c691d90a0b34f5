import { createRoute } from "@tanstack/react-router";
import { withCatalogs } from "@/i18n";
import { lazyPage } from "@/shell/lazyPage";
import { appRoute } from "@/shell/routes";

const load = () => withCatalogs(import("./WorkforceLayout"), "workforce", "settings", "schema");

export const workforceRoute = createRoute({
  getParentRoute: () => appRoute,
  path: "/workforce/$",
  component: lazyPage(load, "WorkforceLayout"),
});
