import { createRoute } from "@tanstack/react-router";
import { withCatalogs } from "@/i18n";
import { readParams } from "@/inbox/filters/filter";
import { lazyPage } from "@/navigation/lazyPage";
import { appRoute } from "./root";

const load = () => withCatalogs(import("@/live/pages"), "live", "explanation");
const getParentRoute = () => appRoute;

export const liveRoutes = [
  createRoute({
    getParentRoute,
    path: "/live",
    validateSearch: (search: Record<string, unknown>) => readParams(search, ["mode", "agent", "conversation"]),
    component: lazyPage(load, "WallboardPage"),
  }),
  createRoute({
    getParentRoute,
    path: "/live/intraday",
    validateSearch: (search: Record<string, unknown>) => readParams(search, ["day"]),
    component: lazyPage(load, "IntradayPage"),
  }),
] as const;
