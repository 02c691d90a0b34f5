import { createRoute, createRouter, parseSearchWith, redirect, stringifySearchWith } from "@tanstack/react-router";
import { getSession } from "@/data";
import { withCatalogs } from "@/i18n";
import { homePath } from "@/navigation/destinations";
import { lazyPage } from "@/navigation/lazyPage";
import { ErrorPage, LoadingPage, NotFoundPage } from "@/navigation/StatusPages";
import { contactRoutes } from "@/routes/contacts";
import { inboxRoutes } from "@/routes/inbox";
import { knowledgeRoute } from "@/routes/knowledge";
import { liveRoutes } from "@/routes/live";
import { qualityRoute } from "@/routes/quality";
import { reportsRoute } from "@/routes/reports";
import { appRoute, rootRoute } from "@/routes/root";
import { searchRoutes } from "@/routes/search";
import { settingsRoutes } from "@/routes/settings";
import { systemRoute } from "@/routes/system";
import { workforceRoute } from "@/routes/workforce";

const homeRoute = createRoute({
  getParentRoute: () => appRoute,
  path: "/",
  beforeLoad: () => {
    throw redirect({ href: homePath(getSession().permissions), replace: true });
  },
});

const notificationsRoute = createRoute({
  getParentRoute: () => appRoute,
  path: "/account/notifications",
  component: lazyPage(
    () => withCatalogs(import("@/account/NotificationsPage"), "account", "settings"),
    "NotificationsPage",
  ),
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
  component: lazyPage(() => withCatalogs(import("@/auth/SignInPage"), "auth", "account"), "SignInPage"),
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
      notificationsRoute,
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

declare module "@tanstack/react-router" {
  interface Register {
    router: typeof router;
  }
}
