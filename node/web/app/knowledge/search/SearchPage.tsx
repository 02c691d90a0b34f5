import type { Schemas } from "@kaiwa/sdk";
import { useQuery } from "@tanstack/react-query";
import { useState } from "react";
import { api, unwrap, useCan } from "@/data";
import { Excerpt, editPath, Hint, ItemTable, inWorkspace, Loaded, SettingsPage } from "@/forms";
import { t } from "@/i18n";
import { TestField } from "@/settings/knowledge/TestField";
import { Badge, Banner, Card, formatNumber, LinkButton, Progress } from "@/ui";
import { ARTICLES_PATH } from "../links";

type Status = Schemas["ArticleIndexStatus"];

const TONES = {
  disabled: "neutral",
  downloading: "info",
  loading: "info",
  indexing: "info",
  ready: "success",
  failed: "danger",
} as const;

const percent = (share: number) => formatNumber(share, { style: "percent", roundingMode: "floor" });

/** Shows what a bot would answer to a question, and the state of the index. */
export function SearchPage() {
  const [question, setQuestion] = useState("");
  const status = useQuery({
    queryKey: ["article-index"],
    queryFn: () => unwrap(api.GET("/v1/admin/tenants/{tenant}/articles/index", inWorkspace())),
    refetchInterval: ({ state }) => (["ready", "disabled"].includes(state.data?.state ?? "") ? 30_000 : 2000),
    staleTime: 0,
  });
  return (
    <SettingsPage>
      <Card>
        <TestField
          label={t("knowledge.search.question")}
          placeholder={t("knowledge.search.placeholder")}
          action={t("knowledge.search.test")}
          onSubmit={setQuestion}
        />
        {question && <Results question={question} state={status.data?.state} />}
      </Card>
      <Loaded query={status}>{(data) => <StatusCards status={data} />}</Loaded>
    </SettingsPage>
  );
}

function Results({ question, state }: { question: string; state?: Status["state"] }) {
  const canWrite = useCan("content:write");
  const body = { text: question, scope: "ranked", limit: 5, public_only: true } as const;
  const query = useQuery({
    queryKey: ["article-search-test", question, state],
    queryFn: () => unwrap(api.POST("/v1/admin/tenants/{tenant}/articles/search", { ...inWorkspace(), body })),
    staleTime: 0,
  });
  const write = canWrite && (
    <LinkButton size="sm" href={`${ARTICLES_PATH}/new?${new URLSearchParams({ title: question })}`}>
      {t("knowledge.new")}
    </LinkButton>
  );
  return (
    <Loaded query={query}>
      {({ articles }) => (
        <>
          {articles[0]?.confident ? (
            <Banner tone="success">{t("knowledge.search.answers", { title: articles[0].title })}</Banner>
          ) : (
            <Banner tone="warning" title={t("knowledge.search.abstains")} action={write}>
              {t("knowledge.search.abstains.hint")}
            </Banner>
          )}
          {articles.length > 0 && (
            <ItemTable
              label={t("knowledge.search.results")}
              items={articles}
              rowKey={({ name }) => name}
              href={({ name }) => editPath(ARTICLES_PATH, name)}
              columns={[
                { label: t("schema.title"), cell: (hit) => hit.title },
                {
                  label: t("knowledge.search.passage"),
                  cell: (hit) => <Excerpt>{hit.passage}</Excerpt>,
                  isSecondary: true,
                },
                {
                  label: t("knowledge.search.confidence"),
                  cell: (hit) => <Badge tone={hit.confident ? "success" : "neutral"}>{percent(hit.confidence)}</Badge>,
                  isCompact: true,
                },
              ]}
            />
          )}
        </>
      )}
    </Loaded>
  );
}

function StatusCards({ status }: { status: Status }) {
  const canConfigure = useCan("settings:write");
  const { state, model, articles } = status;
  const label = t(`knowledge.search.state.${state}`);
  return (
    <>
      <Card title={t("knowledge.search.semantic")} action={<Badge tone={TONES[state]}>{label}</Badge>}>
        <Hint>{t("knowledge.search.summary", { state, model: model ?? "", articles })}</Hint>
        {status.percent != null && <Progress label={label} value={status.percent} />}
        {status.error && <Banner tone="danger">{status.error}</Banner>}
      </Card>
      <Card
        title={t("knowledge.search.threshold", { percent: percent(status.threshold) })}
        action={
          canConfigure && (
            <LinkButton size="sm" href="/settings/assistants">
              {t("knowledge.search.change")}
            </LinkButton>
          )
        }
      >
        <Hint>{t("knowledge.search.threshold.hint")}</Hint>
      </Card>
    </>
  );
}
