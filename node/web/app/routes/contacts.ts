import { createRoute } from "@tanstack/react-router";
import type { ContactFilter } from "@/contacts/queries";
import { withCatalogs } from "@/i18n";
import { lazyPage } from "@/navigation/lazyPage";
import { loadDialer } from "@/outbound/lazy";
import { appRoute } from "./root";

const getParentRoute = () => appRoute;
// The router parses `?q=4711` as a number.
const text = (value: unknown) => (value ? String(value) : undefined);
const listSearch = ({ q }: Record<string, unknown>): { q?: string } => ({ q: text(q) });
const contactSearch = ({ q, tag, company, field }: Record<string, unknown>): ContactFilter & { q?: string } => ({
  q: text(q),
  tag: text(tag),
  company: text(company),
  field: text(field),
});

export const contactRoutes = [
  createRoute({
    getParentRoute,
    path: "/contacts",
    validateSearch: contactSearch,
    component: lazyPage(
      () => withCatalogs(import("@/contacts/ContactsPage"), "contactImport", "directory"),
      "ContactsPage",
    ),
  }),
  createRoute({
    getParentRoute,
    path: "/contacts/$id",
    remountDeps: ({ params }) => params,
    component: lazyPage(
      () => withCatalogs(import("@/profile/ContactPage"), "insights", "privacy", "directory"),
      "ContactPage",
    ),
  }),
  createRoute({
    getParentRoute,
    path: "/blocked-contacts",
    component: lazyPage(() => withCatalogs(import("@/contacts/BlockedPage"), "directory"), "BlockedPage"),
  }),
  createRoute({
    getParentRoute,
    path: "/companies",
    validateSearch: listSearch,
    component: lazyPage(() => withCatalogs(import("@/contacts/CompaniesPage"), "directory"), "CompaniesPage"),
  }),
  createRoute({
    getParentRoute,
    path: "/companies/$id",
    validateSearch: ({ tab }: Record<string, unknown>): { tab?: "conversations" } => ({
      tab: tab === "conversations" ? tab : undefined,
    }),
    component: lazyPage(() => withCatalogs(import("@/contacts/CompanyPage"), "directory"), "CompanyPage"),
  }),
  createRoute({ getParentRoute, path: "/dialer", component: lazyPage(loadDialer, "DialerPage") }),
] as const;
