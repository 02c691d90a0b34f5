import { createRoute } from "@tanstack/react-router";
import { loadCatalog } from "@/i18n";
import { lazyPage } from "@/shell/lazyPage";
import { rootRoute } from "@/shell/routes";

/** The operator's pages. They need no session, and only the admin listener serves their URLs. */
export const systemRoute = createRoute({
  getParentRoute: () => rootRoute,
  path: "/system/$",
  component: lazyPage(
    async () => (await Promise.all([import("./SystemPage"), loadCatalog("system")]))[0],
    "SystemPage",
  ),
});
