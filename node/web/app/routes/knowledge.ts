import { createRoute, redirect } from "@tanstack/react-router";
import { withCatalogs } from "@/i18n";
import { lazyPage } from "@/navigation/lazyPage";
import { appRoute } from "./root";

const load = () => withCatalogs(import("@/knowledge/KnowledgeLayout"), "knowledge", "settings", "schema");

export const knowledgeRoute = createRoute({
  getParentRoute: () => appRoute,
  path: "/knowledge/$",
  beforeLoad: ({ params }) => {
    if (params._splat === "search") throw redirect({ href: "/settings/article-search", replace: true });
  },
  component: lazyPage(load, "KnowledgeLayout"),
});
