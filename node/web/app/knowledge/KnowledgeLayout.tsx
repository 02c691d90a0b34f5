import type { ReactElement } from "react";
import { AreaLayout } from "@/navigation/AreaLayout";
import { KNOWLEDGE_PAGES } from "./pages";

export function KnowledgeLayout(): ReactElement {
  return <AreaLayout area="knowledge" pages={KNOWLEDGE_PAGES} />;
}
