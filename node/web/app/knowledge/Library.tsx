import type { Schemas } from "@kaiwa/sdk";
import { useInfiniteQuery, useQuery } from "@tanstack/react-query";
import { BookOpen, ExternalLink, Link, Plus, Printer, SearchX } from "lucide-react";
import { useState } from "react";
import { useDebounced } from "@/conversation/useDebounced";
import { api, keys, unwrap } from "@/data";
import { editPath, Hint, ItemTable, Loaded, localized, SettingsPage, usePageLocation } from "@/forms";
import { language, t } from "@/i18n";
import { Badge, Button, copyText, EmptyState, IconButton, LinkButton, printPage, SearchField } from "@/ui";
import { ArticleBody, useArticleContent } from "./ArticleReader";
import { ARTICLES_PATH, staffUrl } from "./links";

interface Row {
  name: string;
  title: string;
  internal?: boolean;
}

const PAGE_SIZE = 50;

/** The published articles, for staff who may not edit them. An article has the same URL as its editor. */
export function Library() {
  const name = usePageLocation().search.get("name");
  return name ? <Article name={name} /> : <ArticleList />;
}

function Article({ name }: { name: string }) {
  const query = useArticleContent(name, language);
  const url = query.data?.url;
  const actions = query.data && (
    <>
      <IconButton icon={Printer} label={t("ui.print")} onPress={() => printPage()} />
      <IconButton
        icon={Link}
        label={t(url ? "knowledge.copyLink" : "knowledge.copyStaffLink")}
        onPress={() => copyText(url ?? staffUrl(name))}
      />
      {url && (
        <LinkButton icon={ExternalLink} target="_blank" href={url}>
          {t("knowledge.library.open")}
        </LinkButton>
      )}
    </>
  );
  return (
    <SettingsPage title={query.data?.title} back={ARTICLES_PATH} actions={actions}>
      <Loaded query={query}>{(content) => <ArticleBody content={content} />}</Loaded>
      <Hint>{t("knowledge.library.editors")}</Hint>
    </SettingsPage>
  );
}

function ArticleList() {
  const { title } = usePageLocation();
  const [input, setInput] = useState("");
  const text = useDebounced(input.trim());
  const all = useInfiniteQuery({
    queryKey: [...keys.settings, "library"],
    initialPageParam: undefined as string | undefined,
    queryFn: ({ pageParam: cursor }) =>
      unwrap(
        api.GET("/v1/resources/{kind}", { params: { path: { kind: "article" }, query: { limit: PAGE_SIZE, cursor } } }),
      ),
    getNextPageParam: ({ next_cursor }) => next_cursor ?? undefined,
    select: ({ pages }): Row[] =>
      pages
        .flatMap(({ resources }) => resources)
        .map(({ name, resource }) => {
          const { title, internal } = resource as Schemas["Article"];
          return { name, title: localized(title), internal };
        }),
  });
  const found = useQuery({
    queryKey: ["library-search", text],
    queryFn: async (): Promise<Row[]> =>
      (await unwrap(api.POST("/v1/articles/search", { body: { text, language, limit: 20 } }))).articles,
    enabled: Boolean(text),
  });
  const empty = text ? (
    <EmptyState icon={SearchX} title={t("panel.articles.none")} />
  ) : (
    <EmptyState icon={BookOpen} title={t("knowledge.empty")} description={t("knowledge.library.empty")} />
  );
  const suggest = (
    <LinkButton variant="primary" icon={Plus} href={`${ARTICLES_PATH}/new`}>
      {t("knowledge.suggest")}
    </LinkButton>
  );
  return (
    <SettingsPage actions={suggest}>
      <SearchField
        aria-label={t("panel.articles.search")}
        placeholder={t("panel.articles.search")}
        maxLength={200}
        value={input}
        onChange={setInput}
      />
      <Loaded<Row[]> query={text ? found : all}>
        {(rows) => (
          <ItemTable
            label={title}
            items={rows}
            rowKey={({ name }) => name}
            href={({ name }) => editPath(ARTICLES_PATH, name)}
            empty={empty}
            columns={[
              { label: t("schema.title"), cell: (row) => row.title },
              {
                label: t("schema.visibility"),
                cell: ({ internal }) =>
                  internal ? (
                    <Badge tone="note">{t("knowledge.internal")}</Badge>
                  ) : (
                    <Badge>{t("knowledge.library.public")}</Badge>
                  ),
                isCompact: true,
              },
            ]}
          />
        )}
      </Loaded>
      {!text && all.hasNextPage && (
        <Button isPending={all.isFetchingNextPage} onPress={() => all.fetchNextPage()}>
          {t("common.loadMore")}
        </Button>
      )}
      <Hint>{t("knowledge.library.editors")}</Hint>
    </SettingsPage>
  );
}
