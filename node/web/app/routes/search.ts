import { createRoute } from "@tanstack/react-router";
import { readOverrides } from "@/inbox/filters/filter";
import { lazyPage } from "@/navigation/lazyPage";
import { appRoute } from "./root";

const searchRoute = createRoute({
  getParentRoute: () => appRoute,
  path: "/search",
  validateSearch: readOverrides,
  component: lazyPage(() => import("@/search/SearchPage"), "SearchPage"),
});

export const searchRoutes = [searchRoute] as const;
