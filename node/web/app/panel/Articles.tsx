import type { Conversation } from "@kaiwa/sdk";
import { keepPreviousData, useQuery } from "@tanstack/react-query";
import type { JSONContent } from "@tiptap/core";
import { FileText } from "lucide-react";
import { useState } from "react";
import { insertIntoDraft } from "@/conversation/drafts/drafts";
import { api, keys, unwrap, useCan, useTranscripts } from "@/data";
import { language, t } from "@/i18n";
import { Isolated } from "@/navigation/Isolated";
import { lazyPage } from "@/navigation/lazyPage";
import { Badge, ErrorState, SearchField, Section, Skeleton } from "@/ui";
import styles from "./Panel.module.css";

const ArticleReader = lazyPage(() => import("@/knowledge/ArticleReader"), "ArticleReader");

async function findArticles(conversation: string, text: string) {
  if (text) return (await unwrap(api.POST("/v1/articles/search", { body: { text, language } }))).articles;
  const params = { path: { conversation }, query: { articles_only: true } };
  return (await unwrap(api.GET("/v1/conversations/{conversation}/suggestion", { params }))).sources;
}

function Results({ id, onInsert }: { id: string; onInsert?: () => void }) {
  const [text, setText] = useState("");
  const [opened, setOpened] = useState<string[]>([]);
  const canWrite = useCan("conversations:handle", "conversations:write");
  const lastQuestion = useTranscripts(
    (all) =>
      all[id]?.entries.findLast(({ content }) => content.kind === "message" && content.author.role === "customer")?.seq,
  );
  const { data, isPending, isError, refetch } = useQuery({
    queryKey: ["articles", id, text || lastQuestion],
    queryFn: () => findArticles(id, text),
    placeholderData: keepPreviousData,
  });
  function insert(content: JSONContent[]) {
    insertIntoDraft(id, content);
    onInsert?.();
  }
  return (
    <div className={styles.stack}>
      <SearchField
        size="sm"
        aria-label={t("panel.articles.search")}
        placeholder={t("panel.articles.search")}
        maxLength={200}
        onSubmit={(value) => setText(value.trim())}
        onChange={(value) => value || setText("")}
      />
      {isPending && <Skeleton />}
      {isError && <ErrorState compact title={t("panel.articles.error")} onRetry={refetch} />}
      {data?.length === 0 && (
        <p className={styles.muted}>{t(text ? "panel.articles.none" : "panel.articles.noSuggestions")}</p>
      )}
      {data?.map((article) => (
        <details key={article.name} className={styles.card} onToggle={() => setOpened([...opened, article.name])}>
          <summary>
            <FileText size={14} />
            <span lang={article.language} className={styles.lines}>
              {article.title}
            </span>
            {article.internal && <Badge tone="note">{t("panel.articles.internal")}</Badge>}
          </summary>
          {opened.includes(article.name) && (
            <Isolated>
              <ArticleReader
                name={article.name}
                language={article.language}
                onInsert={canWrite && !article.internal ? insert : undefined}
              />
            </Isolated>
          )}
        </details>
      ))}
    </div>
  );
}

/** Articles that match the customer's last message or a search. Hidden in a workspace without articles. */
export function Articles({ conversation, onInsert }: { conversation: Conversation; onInsert?: () => void }) {
  const { data, isError } = useQuery({
    queryKey: [...keys.settings, "first-article"],
    queryFn: () =>
      unwrap(api.GET("/v1/resources/{kind}", { params: { path: { kind: "article" }, query: { limit: 1 } } })),
    staleTime: Infinity,
  });
  if (!isError && !data?.resources.length) return null;
  return (
    <Section title={t("panel.articles.title")} collapsible>
      <Results id={conversation.conversation} onInsert={onInsert} />
    </Section>
  );
}
