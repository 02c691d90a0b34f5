import { Diff, fetchVersions, Hint, History, languageName } from "@/forms";
import { t } from "@/i18n";
import { toast } from "@/ui";
import { type Article, useCategoryOptions } from "../queries";

const SHOWN_CHARS = 600;

/** Returns the lines of `text` that `other` lacks, or all of them if only their order differs. */
function changedLines(text = "", other = ""): string {
  const [own, known] = [new Set(text.split("\n")), new Set(other.split("\n"))];
  const lines = [...own].filter((line) => !known.has(line));
  const changed = !lines.length && own.size === known.size && text !== other ? text : lines.join("\n");
  return changed.length > SHOWN_CHARS ? `${changed.slice(0, SHOWN_CHARS)}…` : changed;
}

/** Lists the published versions. Restoring one puts it in the editor, and does not publish it. */
export function ArticleHistory({ name, onRestore }: { name: string; onRestore?: (article: Article) => void }) {
  const categories = useCategoryOptions();
  const describe = (article: Article, other: Article | null | undefined): [string, string][] => [
    ...Object.entries(article.title).flatMap(([code, title]): [string, string][] => [
      [`${t("schema.title")} (${languageName(code)})`, title],
      [`${t("schema.text")} (${languageName(code)})`, changedLines(article.text[code], other?.text[code])],
      [`${t("knowledge.questions")} (${languageName(code)})`, article.questions?.[code]?.join("\n") ?? ""],
    ]),
    [t("knowledge.category"), categories.find(({ id }) => id === article.category)?.label ?? article.category ?? ""],
    [t("knowledge.position"), String(article.position ?? "")],
    [t("knowledge.visibility"), t(article.internal ? "knowledge.internal" : "knowledge.public")],
    [t("knowledge.keywords"), article.keywords?.join(", ") ?? ""],
  ];
  return (
    <History
      queryKey={["article-versions", name]}
      load={() => fetchVersions("article", name)}
      renderChanges={({ resource }, previous) =>
        resource ? (
          <Diff
            before={previous?.resource}
            after={resource}
            describe={(one) => describe(one, one === resource ? previous?.resource : resource)}
          />
        ) : (
          <Hint>{t("knowledge.unpublished")}</Hint>
        )
      }
      canRevert={({ resource }) => Boolean(resource && onRestore)}
      onRevert={({ resource }) => {
        if (resource) onRestore?.(resource);
        toast(t("knowledge.restored"));
      }}
    />
  );
}
