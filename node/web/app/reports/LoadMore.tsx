import type { UseInfiniteQueryResult } from "@tanstack/react-query";
import { errorMessage } from "@/data";
import { t } from "@/i18n";
import { Banner, Button, PrintNote } from "@/ui";
import styles from "./Reports.module.css";

export function LoadMore({ result }: { result: UseInfiniteQueryResult<unknown> }) {
  return (
    <>
      {result.isFetchNextPageError && <Banner tone="danger">{errorMessage(result.error)}</Banner>}
      {result.hasNextPage && <PrintNote />}
      {result.hasNextPage && (
        <Button
          size="sm"
          className={styles.more}
          isPending={result.isFetchingNextPage}
          onPress={() => result.fetchNextPage()}
        >
          {t("common.loadMore")}
        </Button>
      )}
    </>
  );
}
