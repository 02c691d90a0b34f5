import { useMutation, useQuery } from "@tanstack/react-query";
import { Sparkles } from "lucide-react";
import { Link } from "react-aria-components";
import { api, errorMessage, getSession, unwrap, useCan, useResources } from "@/data";
import { language, t } from "@/i18n";
import { Banner, Button, Card, formatNumber, Picker, Properties, Property, SearchField } from "@/ui";
import {
  Actions,
  COMMON_LANGUAGES,
  type EditorProps,
  Excerpt,
  editPath,
  Hint,
  ItemTable,
  Loaded,
  languageName,
  usePageLocation,
} from "../kit";

const ARTICLES = "/v1/admin/tenants/{tenant}/articles";
const tenantParams = () => ({ path: { tenant: getSession().tenant } });

export function UnansweredCard() {
  const { base } = usePageLocation();
  const canWrite = useCan("content:write");
  const enabled = useCan("reports:read", "content:write");
  const query = useQuery({
    queryKey: ["unanswered-questions"],
    queryFn: () => unwrap(api.GET(`${ARTICLES}/unanswered`, { params: tenantParams() })),
    enabled,
  });
  if (!enabled) return null;
  const title = t("resources.article.gaps");
  return (
    <Card
      title={title}
      description={query.data && t("resources.article.gapsHint", { count: query.data.conversations })}
    >
      <Loaded query={query}>
        {({ questions }) => (
          <ItemTable
            label={title}
            items={questions}
            rowKey={({ text }) => text}
            href={({ text }) => (canWrite ? `${base}/new?${new URLSearchParams({ title: text })}` : undefined)}
            columns={[
              { label: t("resources.article.question"), cell: ({ text }) => text },
              { label: t("resources.article.times"), cell: ({ times }) => formatNumber(times), isCompact: true },
            ]}
          />
        )}
      </Loaded>
    </Card>
  );
}

export function VotesCard({ article }: { article: string }) {
  const enabled = useCan("reports:read", "content:write");
  const query = useQuery({
    queryKey: ["article-votes", article],
    queryFn: () => unwrap(api.GET(`${ARTICLES}/votes`, { params: { ...tenantParams(), query: { article } } })),
    enabled,
  });
  if (!enabled) return null;
  return (
    <Card title={t("resources.article.feedback")}>
      <Loaded query={query}>
        {({ helped, did_not_help }) => (
          <Properties>
            <Property label={t("resources.article.helpful")}>{formatNumber(helped)}</Property>
            <Property label={t("resources.article.unhelpful")}>{formatNumber(did_not_help)}</Property>
          </Properties>
        )}
      </Loaded>
    </Card>
  );
}

export function SearchCard() {
  const { base } = usePageLocation();
  const search = useMutation({
    mutationFn: (text: string) =>
      unwrap(api.POST(`${ARTICLES}/search`, { params: tenantParams(), body: { text, language } })),
  });
  return (
    <Card title={t("resources.article.search")} description={t("resources.article.searchHint")}>
      <SearchField
        aria-label={t("resources.article.question")}
        onSubmit={(text) => text && search.mutate(text)}
        onClear={search.reset}
      />
      {search.error && <Banner tone="danger">{errorMessage(search.error)}</Banner>}
      {search.data?.articles.length === 0 && <Hint>{t("common.noResults")}</Hint>}
      {search.data?.articles.map(({ name, title, text }) => (
        <div key={name}>
          <Link href={editPath(base, name)}>{title}</Link>
          <Excerpt>{text}</Excerpt>
        </div>
      ))}
    </Card>
  );
}

/** Translates by paragraph, because an article can exceed what a model accepts at once. */
async function translate(source: string, target_language: string): Promise<string> {
  const paragraphs = [];
  for (const text of source.trim().split(/\n\s*\n/)) {
    const request = { params: tenantParams(), body: { text, target_language } };
    paragraphs.push((await unwrap(api.POST("/v1/admin/tenants/{tenant}/translations", request))).text);
  }
  return paragraphs.join("\n\n");
}

export function TranslateCard({ form }: Pick<EditorProps<"article">, "form">) {
  const { title, text } = form.value;
  const isEnabled = useResources("assistant").data?.[0]?.resource.translation;
  const sourceFor = (target?: string) =>
    [language, ...Object.keys(title)].find((code) => code !== target && title[code] && text[code]);
  const translation = useMutation({
    async mutationFn(target: string) {
      const source = sourceFor(target) ?? target;
      for (const key of ["title", "text"] as const) {
        form.at(key).patch({ [target]: await translate(form.value[key][source] ?? "", target) });
      }
    },
  });
  if (!isEnabled || !form.canEdit) return null;
  return (
    <Card title={t("schema.translation")} description={t("resources.article.translateHint")}>
      <Actions>
        <Picker
          label={t("schema.languages")}
          items={COMMON_LANGUAGES.filter(sourceFor).map((id) => ({ id, label: languageName(id) }))}
          onSelect={translation.mutate}
          onCreate={translation.mutate}
        >
          <Button icon={Sparkles} isDisabled={!sourceFor()} isPending={translation.isPending}>
            {t("resources.article.translate")}
          </Button>
        </Picker>
      </Actions>
      {translation.error && <Banner tone="danger">{errorMessage(translation.error)}</Banner>}
    </Card>
  );
}
