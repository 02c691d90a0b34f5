import { ClipboardCheck, ClipboardList, Dices, Flag, ListTodo, MessagesSquare, Scale, UserRound } from "lucide-react";
import type { ReactElement } from "react";
import { ModuleNotice } from "@/forms/modules";
import { AreaLayout, type AreaPage } from "@/navigation/AreaLayout";
import { lazyPage } from "@/navigation/lazyPage";
import { CalibrationsPage } from "./CalibrationsPage";
import { ConversationsPage } from "./ConversationsPage";
import { ReviewsPage } from "./ReviewsPage";

const NEEDS = {
  review: ["quality:review", "quality:manage"],
  own: ["conversations:handle"],
  setup: ["quality:manage"],
} as const;

const ROWS = [
  { id: "queue", group: "review", icon: ListTodo, component: () => <ReviewsPage list="queue" /> },
  { id: "conversations", group: "review", icon: MessagesSquare, component: ConversationsPage },
  { id: "reviews", group: "review", icon: ClipboardCheck, component: () => <ReviewsPage list="reviews" /> },
  { id: "disputes", group: "review", icon: Flag, component: () => <ReviewsPage list="disputes" /> },
  { id: "calibrations", group: "review", icon: Scale, component: CalibrationsPage },
  { id: "mine", group: "own", icon: UserRound, component: () => <ReviewsPage list="mine" /> },
  {
    id: "scorecards",
    group: "setup",
    icon: ClipboardList,
    component: lazyPage(() => import("./ScorecardsPage"), "ScorecardsPage"),
  },
  { id: "sampling", group: "setup", icon: Dices, component: lazyPage(() => import("./SamplingPage"), "SamplingPage") },
] as const;

const PAGES = ROWS.map(
  (row): AreaPage => ({
    ...row,
    title: `quality.page.${row.id}`,
    description: `quality.about.${row.id}`,
    group: `quality.group.${row.group}`,
    needs: NEEDS[row.group],
  }),
);

export function QualityLayout(): ReactElement {
  return (
    <AreaLayout area="quality" pages={PAGES} sharedParameters={["agent"]} notice={<ModuleNotice module="quality" />} />
  );
}
