import type { Schemas } from "@kaiwa/sdk";
import { useQuery } from "@tanstack/react-query";
import type { JSONContent } from "@tiptap/core";
import clsx from "clsx";
import { Copy, CornerDownLeft, Link } from "lucide-react";
import { toReply } from "@/conversation/drafts/html";
import { api, unwrap } from "@/data";
import { t } from "@/i18n";
import { useCommands } from "@/navigation/commands";
import { Button, copyText, ErrorState, Skeleton } from "@/ui";
import { staffUrl } from "./links";
import styles from "./Prose.module.css";

interface ArticleReaderProps {
  name: string;
  language: string;
  /** Omitted if the article must not be sent. */
  onInsert?: (content: JSONContent[]) => void;
}

export function useArticleContent(name: string, language: string) {
  return useQuery({
    queryKey: ["article-content", name, language],
    queryFn: () => unwrap(api.GET("/v1/articles/{name}/content", { params: { path: { name }, query: { language } } })),
    staleTime: 0,
  });
}

export function ArticleBody({ content, isCompact }: { content: Schemas["ArticleContent"]; isCompact?: boolean }) {
  return (
    <div
      lang={content.language}
      dir="auto"
      className={clsx(styles.prose, isCompact && styles.compact)}
      // biome-ignore lint/security/noDangerouslySetInnerHtml: the server generates it from Markdown, and escapes raw HTML.
      dangerouslySetInnerHTML={{ __html: content.html.replaceAll("<a ", '<a target="_blank" rel="noreferrer" ') }}
    />
  );
}

/** A formatted article in the inbox. */
export function ArticleReader({ name, language, onInsert }: ArticleReaderProps) {
  const { data, isError, refetch } = useArticleContent(name, language);
  const copyLink = () => copyText(data?.url ?? staffUrl(name));
  const copyLabel = t(data?.url ? "panel.articles.copyLink" : "panel.articles.copyStaffLink");
  const label = `${copyLabel}: ${data?.title}`;
  useCommands(
    [{ id: `article.copyLink/${name}`, label, group: t("panel.articles.title"), icon: Copy, run: copyLink }],
    Boolean(data),
  );
  if (isError) return <ErrorState compact title={t("panel.articles.error")} onRetry={refetch} />;
  if (!data) return <Skeleton />;
  const link = { type: "text", text: data.title, marks: [{ type: "link", attrs: { href: data.url } }] };
  return (
    <>
      <div className={styles.actions}>
        {onInsert && data.url && (
          <Button size="sm" icon={Link} onPress={() => onInsert([{ type: "paragraph", content: [link] }])}>
            {t("panel.articles.insertLink")}
          </Button>
        )}
        {onInsert && (
          <Button size="sm" icon={CornerDownLeft} onPress={() => onInsert(toReply(data.message))}>
            {t("panel.articles.insert")}
          </Button>
        )}
        <Button size="sm" icon={Copy} onPress={copyLink}>
          {copyLabel}
        </Button>
      </div>
      <ArticleBody content={data} isCompact />
    </>
  );
}
