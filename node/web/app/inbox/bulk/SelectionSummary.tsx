import { useMutation, useQuery } from "@tanstack/react-query";
import { X } from "lucide-react";
import { errorMessage } from "@/data";
import { t } from "@/i18n";
import { Button, IconButton, toast } from "@/ui";
import type { Filter } from "../filters/filter";
import { countConversations, fetchAll, SELECTION_MAX } from "../list/queries";
import styles from "./Bulk.module.css";
import type { Selection } from "./useSelection";

/** The number of selected conversations. If the list `hasMore` pages, it offers to select those too. */
export function SelectionSummary({
  selection,
  filter,
  hasMore,
}: {
  selection: Selection;
  filter: Filter;
  hasMore: boolean;
}) {
  const { data: total = 0 } = useQuery({
    queryKey: ["count", filter],
    queryFn: () => countConversations(filter),
    enabled: hasMore,
    gcTime: 0,
  });
  const selectAll = useMutation({
    mutationFn: () => fetchAll(filter),
    onError: (error) => toast.error(errorMessage(error)),
  });
  const count = Math.min(total, SELECTION_MAX);
  return (
    <>
      <span role="status" className={styles.count}>
        {t("inbox.select.count", { count: selection.selected.size })}
      </span>
      {count > selection.selected.size && (
        <Button
          size="sm"
          variant="ghost"
          className={styles.extend}
          isPending={selectAll.isPending}
          onPress={() => selectAll.mutate(undefined, { onSuccess: selection.select })}
        >
          {t(total > count ? "inbox.select.first" : "inbox.select.total", { count })}
        </Button>
      )}
      <IconButton icon={X} size="sm" label={t("inbox.select.clear")} shortcut="escape" onPress={selection.clear} />
    </>
  );
}
