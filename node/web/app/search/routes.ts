import { createRoute } from "@tanstack/react-router";
import { readOverrides, readParams } from "@/inbox/filters/filter";
import { lazyPage } from "@/shell/lazyPage";
import { appRoute } from "@/shell/routes";
import type { SearchParams } from "./params";

const searchRoute = createRoute({
  getParentRoute: () => appRoute,
  path: "/search",
  validateSearch: (search: Record<string, unknown>): SearchParams => ({
    ...readOverrides(search),
    ...readParams(search, ["from", "to"]),
  }),
  component: lazyPage(() => import("./SearchPage"), "SearchPage"),
});

export const searchRoutes = [searchRoute] as const;
