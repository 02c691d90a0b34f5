import { createRoute } from "@tanstack/react-router";
import { withCatalogs } from "@/i18n";
import { commandSearch } from "@/navigation/commands";
import { lazyPage } from "@/navigation/lazyPage";
import { appRoute } from "../root";

const component = lazyPage(() => withCatalogs(import("./SettingsLayout"), "settings", "schema"), "SettingsLayout");
const getParentRoute = () => appRoute;

commandSearch.load = async () => (await import("./search")).loadCommandSearch();

/** The table in `pages.ts` resolves the rest of the path, so that a new page adds nothing to the first load. */
export const settingsRoutes = [
  createRoute({ getParentRoute, path: "/settings/$", component }),
  createRoute({ getParentRoute, path: "/automation/$", component }),
] as const;
