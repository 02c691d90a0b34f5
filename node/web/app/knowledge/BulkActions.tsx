import type { Schemas } from "@kaiwa/sdk";
import { useMutation } from "@tanstack/react-query";
import { ChevronDown } from "lucide-react";
import { ApiError, queryClient } from "@/data";
import { Actions, Hint, languageName, localized, refreshSettings, useConfirm } from "@/forms";
import { t } from "@/i18n";
import { useCommands } from "@/navigation/commands";
import { Button, Menu, MenuItem, MenuTrigger, toast } from "@/ui";
import {
  deleteArticle,
  findArticle,
  incompleteLanguage,
  moveArticle,
  publishDraft,
  saveError,
  unpublishArticle,
  useCategoryOptions,
} from "./queries";

interface BulkActionsProps {
  articles: Schemas["ArticleSummary"][];
  /** Receives the names of the articles that could not be changed. */
  onDone: (failed: string[]) => void;
}

async function publish(name: string) {
  const stored = await findArticle(name);
  if (!stored) throw new ApiError({ code: "unknown_article" });
  if (!stored.draft_version) return;
  const code = incompleteLanguage(stored.article);
  if (code) {
    const detail = t("knowledge.incomplete", { language: languageName(code) });
    throw new ApiError({ errors: [{ pointer: "/text", detail }] });
  }
  await publishDraft(name, stored);
}

/** The actions on the selected articles. Each article changes on its own, and those that fail stay selected. */
export function BulkActions({ articles, onDone }: BulkActionsProps) {
  const categories = useCategoryOptions();
  const [dialog, ask] = useConfirm();
  const count = articles.length;
  const { mutate: run, isPending } = useMutation({
    async mutationFn(change: (name: string) => Promise<unknown>) {
      const failures = new Map<string, string>();
      for (const { name, title } of articles) {
        await change(name).catch((error) => failures.set(name, `${localized(title) || name}: ${saveError(error, {})}`));
      }
      await Promise.all([queryClient.invalidateQueries({ queryKey: ["article-list"] }), refreshSettings()]);
      onDone([...failures.keys()]);
      if (!failures.size) return toast.success(t("knowledge.bulk.done", { count }));
      toast.error(t("knowledge.bulk.failed", { count: failures.size, total: count }), {
        description: [...failures.values()].slice(0, 3).join(" "),
      });
    },
  });
  async function publishAll() {
    const question = { title: t("knowledge.bulk.publish", { count }), body: t("knowledge.bulk.publish.effect") };
    if (await ask({ ...question, confirmLabel: t("knowledge.publish"), isDanger: false })) run(publish);
  }
  async function deleteAll() {
    const question = { title: t("knowledge.bulk.delete", { count }), body: t("knowledge.bulk.delete.effect") };
    if (await ask({ ...question, confirmLabel: t("common.delete") })) run(deleteArticle);
  }
  const unpublishAll = () => run(unpublishArticle);
  const targets = [...categories, { id: "", label: t("knowledge.category.none") }].map(({ id, label }) => ({
    id: `articles.move/${id}`,
    label,
    run: () => run((name) => moveArticle(name, id || undefined)),
  }));
  const isDisabled = !count || isPending;
  const group = t("knowledge.bulk.group");
  useCommands(
    [
      { id: "articles.publish", label: t("knowledge.publish"), group, run: publishAll },
      { id: "articles.unpublish", label: t("knowledge.unpublish"), group, run: unpublishAll },
      { id: "articles.delete", label: t("common.delete"), group, run: deleteAll },
      ...targets.map((target) => ({
        ...target,
        label: t("knowledge.bulk.moveTo", { category: target.label }),
        group,
        searchOnly: true,
      })),
    ],
    !isDisabled,
  );
  return (
    <>
      <Actions>
        <Hint>{isPending ? t("knowledge.saving") : t("knowledge.bulk.selected", { count })}</Hint>
        <Button size="sm" isDisabled={isDisabled} onPress={publishAll}>
          {t("knowledge.publish")}
        </Button>
        <Button size="sm" isDisabled={isDisabled} onPress={unpublishAll}>
          {t("knowledge.unpublish")}
        </Button>
        <MenuTrigger>
          <Button size="sm" iconEnd={ChevronDown} isDisabled={isDisabled}>
            {t("knowledge.bulk.move")}
          </Button>
          <Menu>
            {targets.map((target) => (
              <MenuItem key={target.id} onAction={target.run}>
                {target.label}
              </MenuItem>
            ))}
          </Menu>
        </MenuTrigger>
        <Button size="sm" isDisabled={isDisabled} onPress={deleteAll}>
          {t("common.delete")}
        </Button>
      </Actions>
      {dialog}
    </>
  );
}
