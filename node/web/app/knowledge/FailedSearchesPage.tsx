import { useQuery } from "@tanstack/react-query";
import { PenLine, SearchCheck, ThumbsDown } from "lucide-react";
import { useState } from "react";
import { api, unwrap, useCan } from "@/data";
import { Hint, ItemTable, inWorkspace, Loaded, SettingsPage, usePageLocation } from "@/forms";
import { t } from "@/i18n";
import { EmptyState, formatNumber, LinkButton, Select } from "@/ui";
import styles from "./Knowledge.module.css";
import { ARTICLES_PATH } from "./links";
import { KNOWLEDGE } from "./queries";

const PERIODS = [7, 30, 90];

export function FailedSearchesPage() {
  const { title } = usePageLocation();
  const canWrite = useCan("content:write");
  const [days, setDays] = useState(30);
  const query = useQuery({
    queryKey: ["failed-searches", days],
    queryFn: () =>
      unwrap(api.GET(`${KNOWLEDGE}/failed-searches`, { params: { ...inWorkspace().params, query: { days } } })),
    staleTime: 0,
  });
  const write = ({ text }: { text: string }) => (
    <LinkButton size="sm" icon={PenLine} href={`${ARTICLES_PATH}/new?${new URLSearchParams({ title: text })}`}>
      {t("knowledge.failed.write")}
    </LinkButton>
  );
  const actions = canWrite && (
    <LinkButton icon={ThumbsDown} href={`${ARTICLES_PATH}?view=unhelpful`}>
      {t("knowledge.view.unhelpful")}
    </LinkButton>
  );
  return (
    <SettingsPage wide actions={actions}>
      <div className={styles.filters}>
        <Select
          aria-label={t("knowledge.failed.period")}
          items={PERIODS.map((count) => ({ id: count, label: t("knowledge.failed.days", { count }) }))}
          value={days}
          onChange={setDays}
        />
      </div>
      <Loaded query={query}>
        {({ searches, total }) => (
          <>
            <ItemTable
              label={title}
              items={searches}
              rowKey={({ text }) => text}
              searchText={({ text }) => text}
              empty={<EmptyState icon={SearchCheck} title={t("knowledge.failed.empty")} />}
              columns={[
                { label: t("knowledge.failed.text"), cell: ({ text }) => <bdi>{text}</bdi> },
                { label: t("knowledge.failed.count"), cell: ({ count }) => formatNumber(count), isCompact: true },
                ...(canWrite ? [{ label: "", cell: write, isCompact: true }] : []),
              ]}
            />
            <Hint>{t("knowledge.failed.total", { count: total })}</Hint>
          </>
        )}
      </Loaded>
    </SettingsPage>
  );
}
