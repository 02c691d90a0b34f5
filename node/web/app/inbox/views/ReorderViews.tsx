import { t } from "@/i18n";
import { ReorderDialog } from "@/ui/ReorderDialog";
import { useLayout } from "../layout";
import { groupOf, useViewOrder, useViews, viewName } from "./queries";

/** Reorders the built-in and the saved views. Those of queues, teams and channels stay in the order of their names. */
export function ReorderViews({ onClose }: { onClose: () => void }) {
  const views = Map.groupBy(useViews().data ?? [], groupOf);
  const sorted = useViewOrder();
  const groups = (["built_in", "personal", "shared"] as const)
    .filter((group) => views.has(group))
    .map((group) => ({
      title: group === "built_in" ? undefined : t(`inbox.group.${group}`),
      items: sorted(views.get(group)).map((view) => ({ id: view.id, title: viewName(view) })),
    }));
  return (
    <ReorderDialog
      title={t("inbox.views.reorder")}
      description={t("inbox.views.reorderHint")}
      groups={groups}
      onChange={(viewOrder) => useLayout.setState({ viewOrder })}
      onClose={onClose}
    />
  );
}
