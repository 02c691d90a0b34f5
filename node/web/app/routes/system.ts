import { createRoute } from "@tanstack/react-router";
import { loadCatalog } from "@/i18n";
import { lazyPage } from "@/navigation/lazyPage";
import { rootRoute } from "./root";

/** The operator's pages. They need no session, and only the admin listener serves their URLs. */
export const systemRoute = createRoute({
  getParentRoute: () => rootRoute,
  path: "/system/$",
  component: lazyPage(
    async () => (await Promise.all([import("@/system/SystemPage"), loadCatalog("system"), loadCatalog("people")]))[0],
    "SystemPage",
  ),
});
