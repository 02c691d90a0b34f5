import { createRoute } from "@tanstack/react-router";
import { withCatalogs } from "@/i18n";
import { lazyPage } from "@/navigation/lazyPage";
import { appRoute } from "./root";

const load = () => withCatalogs(import("@/workforce/WorkforceLayout"), "workforce", "settings", "schema");

export const workforceRoute = createRoute({
  getParentRoute: () => appRoute,
  path: "/workforce/$",
  component: lazyPage(load, "WorkforceLayout"),
});
