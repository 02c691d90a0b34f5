import { FileText, FolderOpen, Globe, Search, Upload } from "lucide-react";
import type { ReactElement } from "react";
import { withCatalogs } from "@/i18n";
import { AreaLayout, type AreaPage } from "@/navigation/AreaLayout";
import { lazyPage } from "@/navigation/lazyPage";
import { ArticlesPage } from "./ArticlesPage";
import { CategoriesPage } from "./CategoriesPage";

const READ = ["content:write", "settings:read"] as const;
const ImportPage = lazyPage(() => import("./import/ImportPage"), "ImportPage");
const HelpCenterPage = lazyPage(() => withCatalogs(import("./HelpCenterPage"), "widgets"), "HelpCenterPage");
const SearchPage = lazyPage(() => import("./search/SearchPage"), "SearchPage");

const ROWS = [
  { id: "articles", group: "content", icon: FileText, needs: READ, component: ArticlesPage },
  { id: "categories", group: "content", icon: FolderOpen, needs: READ, component: CategoriesPage },
  { id: "import", group: "content", icon: Upload, needs: ["content:write"], component: ImportPage },
  { id: "help-center", group: "setup", icon: Globe, needs: ["settings:read"], component: HelpCenterPage },
  { id: "search", group: "setup", icon: Search, needs: READ, component: SearchPage },
] as const;

const PAGES = ROWS.map(
  (row): AreaPage => ({
    ...row,
    title: `knowledge.page.${row.id}`,
    description: `knowledge.about.${row.id}`,
    group: `knowledge.group.${row.group}`,
  }),
);

export function KnowledgeLayout(): ReactElement {
  return <AreaLayout area="knowledge" pages={PAGES} />;
}
