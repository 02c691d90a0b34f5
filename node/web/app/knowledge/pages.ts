import { FileText, FolderOpen, Globe, SearchX, Upload } from "lucide-react";
import { withCatalogs } from "@/i18n";
import type { AreaPage } from "@/navigation/AreaLayout";
import { lazyPage } from "@/navigation/lazyPage";

const MANAGE = ["content:write", "settings:read"] as const;

// biome-ignore format: one row per page.
const ROWS = [
  { id: "articles", group: "content", icon: FileText, needs: [...MANAGE, "conversations:handle"], component: lazyPage(() => import("./ArticlesPage"), "ArticlesPage") },
  { id: "categories", group: "content", icon: FolderOpen, needs: MANAGE, component: lazyPage(() => import("./CategoriesPage"), "CategoriesPage") },
  { id: "failed-searches", group: "content", icon: SearchX, needs: ["content:write", "reports:read"], component: lazyPage(() => import("./FailedSearchesPage"), "FailedSearchesPage") },
  { id: "import", group: "content", icon: Upload, needs: ["content:write"], component: lazyPage(() => import("./import/ImportPage"), "ImportPage") },
  { id: "help-center", group: "setup", icon: Globe, needs: ["settings:read"], component: lazyPage(() => withCatalogs(import("./HelpCenterPage"), "widgets"), "HelpCenterPage") },
] as const;

export const KNOWLEDGE_PAGES = ROWS.map(
  (row): AreaPage => ({
    ...row,
    title: `knowledge.page.${row.id}`,
    description: `knowledge.about.${row.id}`,
    group: `knowledge.group.${row.group}`,
  }),
);
