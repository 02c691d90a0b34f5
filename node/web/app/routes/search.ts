import { createRoute } from "@tanstack/react-router";
import { readOverrides, readParams } from "@/inbox/filters/filter";
import { lazyPage } from "@/navigation/lazyPage";
import type { SearchParams } from "@/search/params";
import { appRoute } from "./root";

const searchRoute = createRoute({
  getParentRoute: () => appRoute,
  path: "/search",
  validateSearch: (search: Record<string, unknown>): SearchParams => ({
    ...readOverrides(search),
    ...readParams(search, ["from", "to"]),
  }),
  component: lazyPage(() => import("@/search/SearchPage"), "SearchPage"),
});

export const searchRoutes = [searchRoute] as const;
