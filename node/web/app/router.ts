import { createRoute, createRouter, parseSearchWith, redirect, stringifySearchWith } from "@tanstack/react-router";
import { contactRoutes } from "@/contacts/routes";
import { getSession } from "@/data";
import { withCatalogs } from "@/i18n";
import { inboxRoutes } from "@/inbox/routes";
import { knowledgeRoute } from "@/knowledge/routes";
import { liveRoutes } from "@/live/routes";
import { qualityRoute } from "@/quality/routes";
import { reportsRoute } from "@/reports/routes";
import { searchRoutes } from "@/search/routes";
import { settingsRoutes } from "@/settings/routes";
import { homePath, isAppPath } from "@/shell/destinations";
import { lazyPage } from "@/shell/lazyPage";
import { appRoute, rootRoute } from "@/shell/routes";
import { ErrorPage, LoadingPage, NotFoundPage } from "@/shell/StatusPages";
import { systemRoute } from "@/system/routes";
import { workforceRoute } from "@/workforce/routes";

const homeRoute = createRoute({
  getParentRoute: () => appRoute,
  path: "/",
  beforeLoad: () => {
    throw redirect({ href: homePath(getSession().permissions), replace: true });
  },
});

const accountRoute = createRoute({
  getParentRoute: () => appRoute,
  path: "/account",
  component: lazyPage(
    () => withCatalogs(import("@/account/AccountPage"), "account", "auth", "settings"),
    "AccountPage",
  ),
});

const notFoundRoute = createRoute({ getParentRoute: () => appRoute, path: "$", component: NotFoundPage });

const signInRoute = createRoute({
  getParentRoute: () => rootRoute,
  path: "/sign-in",
  component: lazyPage(() => withCatalogs(import("@/auth/SignInPage"), "auth"), "SignInPage"),
});

const galleryRoute = createRoute({
  getParentRoute: () => rootRoute,
  path: "/gallery",
  component: lazyPage(() => import("@/gallery/GalleryPage"), "GalleryPage"),
});

export const router = createRouter({
  routeTree: rootRoute.addChildren([
    signInRoute,
    galleryRoute,
    systemRoute,
    appRoute.addChildren([
      homeRoute,
      ...inboxRoutes,
      ...searchRoutes,
      ...contactRoutes,
      ...liveRoutes,
      reportsRoute,
      workforceRoute,
      qualityRoute,
      knowledgeRoute,
      ...settingsRoutes,
      accountRoute,
      notFoundRoute,
    ]),
  ]),
  // The default reads each value as JSON, which drops the quotes of a "phrase" and adds some to a numeric string.
  parseSearch: parseSearchWith((value) => value),
  stringifySearch: stringifySearchWith(JSON.stringify),
  defaultErrorComponent: ErrorPage,
  defaultNotFoundComponent: NotFoundPage,
  defaultPendingComponent: LoadingPage,
  defaultPendingMs: 300,
  defaultPendingMinMs: 0,
});

/** Follows a same-origin link, without loading the page again if it leads into the application. */
export function followLink(href: string): void {
  if (isAppPath(href)) void router.navigate({ href });
  else location.assign(href);
}

declare module "@tanstack/react-router" {
  interface Register {
    router: typeof router;
  }
}
