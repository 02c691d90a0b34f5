import { createRoute } from "@tanstack/react-router";
import { withCatalogs } from "@/i18n";
import { loadDialer } from "@/outbound/lazy";
import { lazyPage } from "@/shell/lazyPage";
import { appRoute } from "@/shell/routes";

const getParentRoute = () => appRoute;
// The router parses `?q=4711` as a number.
const listSearch = ({ q }: Record<string, unknown>): { q?: string } => ({ q: q ? String(q) : undefined });

export const contactRoutes = [
  createRoute({
    getParentRoute,
    path: "/contacts",
    validateSearch: listSearch,
    component: lazyPage(() => withCatalogs(import("./ContactsPage"), "contactImport"), "ContactsPage"),
  }),
  createRoute({
    getParentRoute,
    path: "/contacts/$id",
    remountDeps: ({ params }) => params,
    component: lazyPage(() => withCatalogs(import("./ContactPage"), "insights"), "ContactPage"),
  }),
  createRoute({
    getParentRoute,
    path: "/companies",
    validateSearch: listSearch,
    component: lazyPage(() => import("./CompaniesPage"), "CompaniesPage"),
  }),
  createRoute({
    getParentRoute,
    path: "/companies/$id",
    validateSearch: ({ tab }: Record<string, unknown>): { tab?: "conversations" } => ({
      tab: tab === "conversations" ? tab : undefined,
    }),
    component: lazyPage(() => import("./CompanyPage"), "CompanyPage"),
  }),
  createRoute({ getParentRoute, path: "/dialer", component: lazyPage(loadDialer, "DialerPage") }),
] as const;
