import type { Conversation, TranscriptEntry } from "@kaiwa/sdk";
import { keepPreviousData, useQuery } from "@tanstack/react-query";
import type { JSONContent } from "@tiptap/core";
import { FileText, RotateCw } from "lucide-react";
import { useState } from "react";
import { insertIntoDraft } from "@/conversation/drafts/drafts";
import { api, keys, unwrap, useCan, useTranscripts } from "@/data";
import { language, t } from "@/i18n";
import { Isolated } from "@/navigation/Isolated";
import { lazyPage } from "@/navigation/lazyPage";
import { Badge, ErrorState, IconButton, SearchField, Section, Skeleton } from "@/ui";
import { LOOKUP } from "./lookups";
import styles from "./Panel.module.css";

const ArticleReader = lazyPage(() => import("@/knowledge/ArticleReader"), "ArticleReader");

async function findArticles(conversation: string, text: string) {
  if (text) return (await unwrap(api.POST("/v1/articles/search", { body: { text, language } }))).articles;
  const params = { path: { conversation }, query: { articles_only: true } };
  return (await unwrap(api.GET("/v1/conversations/{conversation}/suggestion", { params }))).sources;
}

function Results({ id, question, onInsert }: { id: string; question?: number; onInsert?: () => void }) {
  const [text, setText] = useState("");
  const [opened, setOpened] = useState<string[]>([]);
  const canWrite = useCan("conversations:handle", "conversations:write");
  const { data, isPending, isError, refetch } = useQuery({
    queryKey: ["articles", id, text || question],
    queryFn: () => findArticles(id, text),
    placeholderData: keepPreviousData,
    enabled: Boolean(text) || question !== undefined,
    ...LOOKUP,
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

/** Returns the sequence number of the customer's last message, 0 if there is none, or `undefined` while it loads. */
function useLastQuestion(id: string): number | undefined {
  return useTranscripts((all) => {
    const isQuestion = ({ content }: TranscriptEntry) =>
      content.kind === "message" && content.author.role === "customer";
    return all[id] && (all[id].entries.findLast(isQuestion)?.seq ?? 0);
  });
}

/**
 * Articles that match a search, or the customer's last message when the panel opened. A later message offers a refresh,
 * because a search for every message would cost more than the message. Hidden in a workspace without articles.
 */
export function Articles({ conversation, onInsert }: { conversation: Conversation; onInsert?: () => void }) {
  const { data, isError } = useQuery({
    queryKey: [...keys.settings, "first-article"],
    queryFn: () =>
      unwrap(api.GET("/v1/resources/{kind}", { params: { path: { kind: "article" }, query: { limit: 1 } } })),
    staleTime: Infinity,
  });
  const lastQuestion = useLastQuestion(conversation.conversation);
  const [question, setQuestion] = useState(lastQuestion);
  if (!question && question !== lastQuestion) setQuestion(lastQuestion);
  if (!isError && !data?.resources.length) return null;
  const action = question !== lastQuestion && (
    <IconButton
      icon={RotateCw}
      size="sm"
      label={t("panel.articles.refresh")}
      onPress={() => setQuestion(lastQuestion)}
    />
  );
  return (
    <Section title={t("panel.articles.title")} collapsible action={action}>
      <Results id={conversation.conversation} question={question} onInsert={onInsert} />
    </Section>
  );
}
