import { createRoute } from "@tanstack/react-router";
import { withCatalogs } from "@/i18n";
import { lazyPage } from "@/shell/lazyPage";
import { appRoute } from "@/shell/routes";

const load = () => withCatalogs(import("./KnowledgeLayout"), "knowledge", "settings", "schema");

export const knowledgeRoute = createRoute({
  getParentRoute: () => appRoute,
  path: "/knowledge/$",
  component: lazyPage(load, "KnowledgeLayout"),
});
