import { ListFilter } from "lucide-react";
import { isMessageKey, t } from "@/i18n";
import { Button, EmptyState } from "@/ui";
import { useOpenView } from "../location";
import { viewIcon } from "../views/icons";
import { useViews, type View } from "../views/queries";

/** Explains why a list is empty. `onReset` is given if the user has filtered it. */
export function EmptyList({ view, onReset }: { view: View; onReset?: () => void }) {
  const count = useViews().data?.find(({ id }) => id === "unassigned")?.count;
  const openView = useOpenView();
  if (onReset)
    return (
      <EmptyState
        icon={ListFilter}
        title={t("inbox.empty.filtered")}
        action={<Button onPress={onReset}>{t("inbox.filter.clear")}</Button>}
      />
    );
  if (view.id === "mine" && count) {
    return (
      <EmptyState
        icon={viewIcon(view)}
        title={t("inbox.empty.nothingAssigned")}
        description={t("inbox.empty.waiting", { count })}
        action={
          <Button variant="primary" onPress={() => openView("unassigned")}>
            {t("inbox.empty.viewUnassigned")}
          </Button>
        }
      />
    );
  }
  const [title, hint] = [`inbox.empty.${view.id}`, `inbox.empty.${view.id}Hint`];
  return (
    <EmptyState
      icon={viewIcon(view)}
      title={t(isMessageKey(title) ? title : "inbox.empty.other")}
      description={t(isMessageKey(hint) ? hint : "inbox.empty.otherHint")}
    />
  );
}
