import type { Schemas } from "@kaiwa/sdk";
import { BookCheck, PenLine } from "lucide-react";
import { Link } from "react-aria-components";
import { Loaded, SettingsPage, useCanWrite } from "@/forms";
import { t } from "@/i18n";
import { Banner, EmptyState, LinkButton, Panel, RelativeTime, Select, Table, usePager } from "@/ui";
import { oneOf } from "../model";
import { Definitions } from "../ReportActions";
import { Toolbar } from "../Toolbar";
import { toSearch, useReportUrl } from "../useReportUrl";
import { EvidenceSheet } from "./EvidenceSheet";
import styles from "./Insights.module.css";
import { Count, Coverage, Examples, methodOf } from "./parts";
import { FILTERS, GAP_SOURCES, useContentGaps } from "./queries";

type Gap = Schemas["ContentGap"];

const PAGE_SIZE = 25;
const TERMS = ["question", "count", "bots", "all"] as const;

export function ContentGapsPage() {
  const { search, href, go } = useReportUrl();
  const source = oneOf(GAP_SOURCES, search.get("source")) ?? "bots";
  const result = useContentGaps(source);
  const terms = TERMS.map((id) => ({
    label: t(`insights.gaps.${id}`),
    definition: t(`insights.gaps.${id}.definition`),
  }));
  const sources = GAP_SOURCES.map((id) => ({ id, label: t(`insights.gaps.${id}`) }));
  const checkAll = source === "bots" && (
    <LinkButton href={href({ source: "all" })}>{t("insights.gaps.checkAll")}</LinkButton>
  );
  const actions = (
    <>
      <LinkButton size="sm" variant="ghost" href="/knowledge/failed-searches">
        {t("insights.gaps.searches")}
      </LinkButton>
      {result.data && <Definitions terms={[...terms, methodOf(result.data.coverage)]} />}
    </>
  );
  return (
    <SettingsPage wide actions={actions}>
      <Toolbar dimensions={FILTERS}>
        <Select
          size="sm"
          aria-label={t("reports.show")}
          items={sources}
          value={source}
          onChange={(source) => go({ source })}
        />
      </Toolbar>
      <Coverage result={result} />
      {result.isLoading && source === "all" && <Banner tone="info">{t("insights.gaps.checking")}</Banner>}
      <Loaded query={result}>
        {({ gaps, truncated }) => (
          <>
            {gaps.length ? (
              <Gaps gaps={gaps} />
            ) : (
              <EmptyState
                icon={BookCheck}
                title={t("insights.gaps.empty")}
                description={t(`insights.gaps.empty.${source}`)}
                action={checkAll}
              />
            )}
            {truncated && <Banner tone="info">{t("insights.gaps.truncated")}</Banner>}
          </>
        )}
      </Loaded>
    </SettingsPage>
  );
}

const titleOf = ({ questions }: Gap) => questions[0]?.split("\n")[0] ?? "";

function Gaps({ gaps }: { gaps: Gap[] }) {
  const { query, search, timeZone, href, go } = useReportUrl();
  const { rows, pager } = usePager(gaps, PAGE_SIZE, JSON.stringify(query));
  // A gap has no ID, so the URL names one of its conversations.
  const opened = gaps.find(({ conversations }) => conversations.includes(search.get("list") ?? ""));
  const hrefOf = ({ conversations }: Gap) => href({ list: conversations[0] });
  const title = t("insights.gaps.title");
  return (
    <Panel title={title} meta={gaps.length}>
      <Table label={title} className={styles.table}>
        <thead>
          <tr>
            <th scope="col">{t("insights.gaps.question")}</th>
            <th scope="col" data-numeric>
              {t("insights.gaps.count")}
            </th>
            <th scope="col" data-wide>
              {t("insights.gaps.last")}
            </th>
            <td data-wide />
          </tr>
        </thead>
        <tbody>
          {rows.map((gap) => (
            <tr key={gap.conversations[0]}>
              <th scope="row">
                <div className={styles.heading}>
                  <Link href={hrefOf(gap)}>
                    <bdi>{titleOf(gap)}</bdi>
                  </Link>
                </div>
                <p className={styles.example}>
                  {gap.unhelpful_article
                    ? t("insights.gaps.unhelpful", gap.unhelpful_article)
                    : gap.questions.slice(1).join(" · ")}
                </p>
              </th>
              <td data-numeric>
                <Count value={gap.conversations.length} href={hrefOf(gap)} />
              </td>
              <td data-wide>
                <RelativeTime at={gap.last_asked_at_ms} />
              </td>
              <td data-numeric data-wide>
                <ArticleLink gap={gap} />
              </td>
            </tr>
          ))}
        </tbody>
      </Table>
      {pager}
      {opened && (
        <EvidenceSheet
          title={t("insights.gaps.gap")}
          ids={opened.conversations}
          timeZone={timeZone}
          onClose={() => go({ list: undefined })}
        >
          <Examples questions={opened.questions} />
          <div className={styles.scope}>
            <ArticleLink gap={opened} />
          </div>
        </EvidenceSheet>
      )}
    </Panel>
  );
}

function ArticleLink({ gap }: { gap: Gap }) {
  if (!useCanWrite("article")) return null;
  const { unhelpful_article: article, language, questions } = gap;
  const draft = toSearch({ title: titleOf(gap), language });
  draft.set("questions", questions.map((question) => question.split("\n")[0]).join("\n"));
  return (
    <LinkButton
      size="sm"
      icon={PenLine}
      href={
        article ? `/knowledge/articles/edit?${toSearch({ name: article.name })}` : `/knowledge/articles/new?${draft}`
      }
    >
      {t(article ? "insights.gaps.improve" : "insights.gaps.write")}
    </LinkButton>
  );
}
