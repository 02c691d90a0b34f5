import { useInfiniteQuery } from "@tanstack/react-query";
import type { ReactNode } from "react";
import { api, unwrap } from "@/data";
import { t } from "@/i18n";
import { Banner, Sheet, StatusBadge } from "@/ui";
import { Scores } from "../Comments";
import { ConversationList } from "../ConversationList";
import styles from "../Reports.module.css";

const PAGE_SIZE = 50;

interface EvidenceSheetProps {
  title: string;
  ids: string[];
  timeZone?: string;
  onClose: () => void;
  /** Explains the conversations. */
  children: ReactNode;
}

/** The conversations behind a topic, a content gap or a reason for churn risk. */
export function EvidenceSheet({ title, ids, timeZone, onClose, children }: EvidenceSheetProps) {
  const result = useInfiniteQuery({
    queryKey: ["reports", "conversation-details", ids],
    queryFn: async ({ pageParam, signal }) => {
      const wanted = ids.slice(pageParam, pageParam + PAGE_SIZE);
      const params = { query: { ids: wanted.join(",") } };
      const { conversations } = await unwrap(api.GET("/v1/reports/conversation-details", { params, signal }));
      return { conversations, total: ids.length, incomplete: false, hidden: wanted.length - conversations.length };
    },
    initialPageParam: 0,
    getNextPageParam: (_page, _pages, offset) => (offset + PAGE_SIZE < ids.length ? offset + PAGE_SIZE : undefined),
    gcTime: 0,
  });
  const hidden = result.data?.pages.reduce((sum, page) => sum + page.hidden, 0) ?? 0;
  return (
    <Sheet isOpen title={title} className={styles.sheet} onOpenChange={onClose}>
      <div className={styles.reading}>
        {children}
        {hidden > 0 && <Banner tone="info">{t("reports.hidden", { count: hidden })}</Banner>}
      </div>
      <div className={styles.listHeader}>
        <span role="status">{t("reports.conversations", { count: ids.length })}</span>
      </div>
      <ConversationList
        result={result}
        timeZone={timeZone}
        emptyTitle={t("reports.noConversations")}
        renderText={(one) => (
          <p className="truncate">
            <bdi>{one.title ?? t("reports.untitled")}</bdi>
          </p>
        )}
        renderValue={(one) =>
          (one.rating ?? one.nps) == null ? <StatusBadge status={one.status} /> : <Scores {...one} />
        }
      />
    </Sheet>
  );
}
