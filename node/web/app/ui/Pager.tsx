import { ChevronLeft, ChevronRight } from "lucide-react";
import { useState } from "react";
import { t } from "@/i18n";
import { IconButton } from "./Button";
import styles from "./Pager.module.css";

/** Returns one page of `items`, and the controls to show below it. A new `resetKey` returns to the first page. */
export function usePager<Item>(items: readonly Item[], size: number, resetKey = "") {
  const [chosen, setChosen] = useState({ page: 0, resetKey });
  const lastPage = Math.max(0, Math.ceil(items.length / size) - 1);
  const page = chosen.resetKey === resetKey ? Math.min(chosen.page, lastPage) : 0;
  const rows = items.slice(page * size, (page + 1) * size);
  const turn = (by: number) => () => setChosen({ page: page + by, resetKey });
  const pager = lastPage > 0 && (
    <div className={styles.pager}>
      <span>{t("ui.pageRange", { from: page * size + 1, to: page * size + rows.length, total: items.length })}</span>
      <IconButton
        icon={ChevronLeft}
        size="sm"
        label={t("ui.previousPage")}
        isDisabled={page === 0}
        onPress={turn(-1)}
      />
      <IconButton
        icon={ChevronRight}
        size="sm"
        label={t("ui.nextPage")}
        isDisabled={page === lastPage}
        onPress={turn(1)}
      />
    </div>
  );
  return { rows, pager };
}
