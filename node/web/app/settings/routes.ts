import { createRoute, redirect } from "@tanstack/react-router";
import { loadCatalog } from "@/i18n";
import { lazyPage } from "@/shell/lazyPage";
import { appRoute } from "@/shell/routes";

const settingsRoute = createRoute({
  getParentRoute: () => appRoute,
  path: "/settings",
  component: lazyPage(() => import("./SettingsLayout"), "SettingsLayout"),
});

const getParentRoute = () => settingsRoute;
const loadEmail = async () => (await Promise.all([import("./email"), loadCatalog("mailboxes")]))[0];

export const settingsRoutes = settingsRoute.addChildren([
  createRoute({
    getParentRoute,
    path: "/",
    beforeLoad: () => {
      throw redirect({ href: "/settings/email", replace: true });
    },
  }),
  createRoute({ getParentRoute, path: "/email", component: lazyPage(loadEmail, "MailboxesPage") }),
  createRoute({ getParentRoute, path: "/email/connect", component: lazyPage(loadEmail, "ConnectPage") }),
  createRoute({
    getParentRoute,
    path: "/email/mailboxes/$name",
    validateSearch: ({ setup, oauth }: Record<string, unknown>): { setup?: "test" | "dns"; oauth?: string } => ({
      setup: setup === "test" || setup === "dns" ? setup : undefined,
      oauth: oauth ? String(oauth) : undefined,
    }),
    remountDeps: ({ params }) => params,
    component: lazyPage(loadEmail, "MailboxPage"),
  }),
]);
