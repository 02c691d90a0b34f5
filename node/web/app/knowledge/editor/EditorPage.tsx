import { useMutation, useQuery } from "@tanstack/react-query";
import { useBlocker, useNavigate } from "@tanstack/react-router";
import { Copy, Ellipsis, Eye, EyeOff, FileQuestion, Printer, Trash2, Undo2 } from "lucide-react";
import { useEffect, useState } from "react";
import { queryClient, useCan } from "@/data";
import { prefill } from "@/data/articlePrefill";
import {
  Actions,
  editPath,
  isConflict,
  Loaded,
  languageName,
  localized,
  refreshSettings,
  SettingsPage,
  useConfirm,
  usePageLocation,
} from "@/forms";
import { t, language as userLanguage } from "@/i18n";
import { useCommands } from "@/navigation/commands";
import {
  Banner,
  Button,
  EmptyState,
  IconButton,
  Menu,
  MenuItem,
  MenuTrigger,
  printPage,
  toast,
  useIsPhone,
} from "@/ui";
import { ARTICLES_PATH, previewUrl } from "../links";
import {
  deleteArticle,
  discardDraft,
  type Editable,
  findArticle,
  incompleteLanguage,
  publishDraft,
  saveError,
  UNSAVED,
  unpublishArticle,
} from "../queries";
import { ArticleHistory } from "./ArticleHistory";
import { Details } from "./Details";
import { Translations } from "./Translations";
import { useDraft } from "./useDraft";

const articleKey = (name: string) => ["editable-article", name];

/** Returns an unsaved copy. Its title can still be changed before it becomes the permanent URL. */
function copyOf({ article: { position: _, ...article } }: Editable): Editable {
  const titles = Object.entries(article.title).map(([code, title]) => [code, t("knowledge.copyOf", { title })]);
  return { ...UNSAVED, article: { ...article, title: Object.fromEntries(titles) } };
}

/** The pages `edit?name=NAME` and `new`. The latter accepts `copy=NAME`, or `title`, `language`, `from`, and `questions` with one per line. */
export function EditorPage() {
  const { search } = usePageLocation();
  const name = search.get("name") ?? "";
  const language = search.get("language") || userLanguage;
  const source = name || (search.get("copy") ?? "");
  // The editor owns the content once it has loaded.
  const query = useQuery({
    queryKey: name ? articleKey(name) : ["copied-article", source],
    queryFn: () => findArticle(source),
    enabled: Boolean(source),
    staleTime: "static",
    gcTime: 0,
  });
  if (!source) {
    const questions = search.get("questions")?.split("\n");
    const article = {
      title: { [language]: search.get("title") ?? "" },
      text: { [language]: search.get("from") === "message" ? prefill.text : "" },
      questions: questions && { [language]: questions },
    };
    return <Editor name="" stored={{ ...UNSAVED, article }} language={language} />;
  }
  if (query.data) return <Editor name={name} stored={name ? query.data : copyOf(query.data)} language={language} />;
  return (
    <SettingsPage back={ARTICLES_PATH}>
      <Loaded query={query}>{() => <EmptyState icon={FileQuestion} title={t("knowledge.missing")} />}</Loaded>
    </SettingsPage>
  );
}

function Editor(props: { name: string; stored: Editable; language: string }) {
  const draft = useDraft({ name: props.name, stored: props.stored });
  const { name, article, stored, edited } = draft;
  const canEdit = useCan("content:write");
  const navigate = useNavigate();
  const isPhone = useIsPhone();
  const [dialog, ask] = useConfirm();
  const [selected, setLanguage] = useState(props.language);
  const [uploads, setUploads] = useState(0);
  const language = selected in article.title ? selected : (Object.keys(article.title)[0] ?? selected);
  const [refused, setRefused] = useState<string>();
  const isPublished = stored.published_version > 0;
  const hasChanges = !isPublished || stored.draft_version > 0 || Boolean(edited);
  const { mutate: run, isPending } = useMutation({
    mutationFn: (action: () => Promise<unknown>) => action(),
    onSuccess: () => void refreshSettings(),
    onError(error) {
      if (!isConflict(error)) toast.error(saveError(error, article));
    },
  });

  useEffect(() => {
    if (name === props.name || isPending || edited) return;
    queryClient.setQueryData(articleKey(name), stored);
    void navigate({ href: `${editPath(ARTICLES_PATH, name)}&language=${language}`, replace: true });
  }, [name, props.name, isPending, edited, stored, language, navigate]);

  useBlocker({
    disabled: !edited,
    async shouldBlockFn() {
      const isDirty = () => Boolean(draft.store.getState().edited);
      if (name && isDirty()) await Promise.allSettled([draft.save()]);
      const question = {
        title: t("settings.leave"),
        body: t("settings.leave.hint"),
        confirmLabel: t("settings.leave.confirm"),
      };
      return isDirty() && !(await ask(question));
    },
  });

  // The title becomes the article's permanent URL.
  const canSave = Boolean(name || (article.title.en || localized(article.title)).trim());
  async function save() {
    if (canSave) await draft.save();
    else toast(t("knowledge.needsTitle"));
  }

  function preview() {
    if (!canSave) return toast(t("knowledge.needsTitle"));
    // A browser allows a new tab only during the click.
    const tab = window.open();
    run(async () => {
      await draft.save().catch((error) => {
        tab?.close();
        throw error;
      });
      tab?.location.replace(previewUrl(draft.store.getState().name, language));
    });
  }

  const duplicate = () => navigate({ href: `${ARTICLES_PATH}/new?${new URLSearchParams({ copy: name, language })}` });
  const group = t("shell.group.general");
  useCommands(
    [{ id: "article.save", label: t("knowledge.saveDraft"), group, shortcut: "mod+s", run: () => run(save) }],
    canEdit,
  );
  useCommands(
    [{ id: "article.preview", label: t("knowledge.preview.command"), group, icon: Eye, run: preview }],
    !article.internal,
  );
  useCommands(
    [{ id: "article.duplicate", label: t("knowledge.duplicate.command"), group, icon: Copy, run: duplicate }],
    canEdit && Boolean(name),
  );

  async function publish() {
    const code = incompleteLanguage(article);
    setRefused(code);
    if (code) return setLanguage(code);
    await draft.saveAnd(publishDraft);
    toast.success(t("knowledge.published"));
  }

  async function discard() {
    await draft.reload(discardDraft);
    toast(t("knowledge.discarded"), { undo: () => draft.replace(article) });
  }

  async function remove() {
    const title = t("knowledge.delete", { title: localized(article.title) });
    if (!(await ask({ title, body: t("knowledge.delete.effect"), confirmLabel: t("common.delete") }))) return;
    await draft.reload(deleteArticle);
    await navigate({ href: ARTICLES_PATH, ignoreBlocker: true });
  }

  const isBusy = isPending || uploads > 0;
  const actions = (
    <>
      {name && (
        <ArticleHistory
          name={name}
          onRestore={
            canEdit ? (old) => draft.replace({ ...old, internal: article.internal || old.internal }) : undefined
          }
        />
      )}
      {name && (
        <MenuTrigger>
          <IconButton icon={Ellipsis} label={t("settings.moreActions")} />
          <Menu>
            <MenuItem icon={Printer} onAction={() => printPage()}>
              {t("ui.print")}
            </MenuItem>
            {isPhone && !article.internal && (
              <MenuItem icon={Eye} onAction={preview}>
                {t("knowledge.preview")}
              </MenuItem>
            )}
            {canEdit && (
              <MenuItem icon={Copy} onAction={duplicate}>
                {t("settings.duplicate")}
              </MenuItem>
            )}
            {canEdit && isPublished && hasChanges && (
              <MenuItem icon={Undo2} onAction={() => run(discard)}>
                {t("knowledge.discard")}
              </MenuItem>
            )}
            {canEdit && isPublished && (
              <MenuItem icon={EyeOff} onAction={() => run(() => draft.saveAnd(unpublishArticle))}>
                {t("knowledge.unpublish")}
              </MenuItem>
            )}
            {canEdit && (
              <MenuItem icon={Trash2} isDanger onAction={() => run(remove)}>
                {t("common.delete")}
              </MenuItem>
            )}
          </Menu>
        </MenuTrigger>
      )}
      {!isPhone && !article.internal && (
        <Button icon={Eye} isDisabled={isBusy} onPress={preview}>
          {t("knowledge.preview")}
        </Button>
      )}
      {canEdit && !name && (
        <Button isDisabled={isBusy} onPress={() => run(save)}>
          {t("knowledge.saveDraft")}
        </Button>
      )}
      {canEdit && (
        <Button
          variant="primary"
          isPending={isBusy}
          isDisabled={!hasChanges || draft.hasConflict}
          onPress={() => run(publish)}
        >
          {t("knowledge.publish")}
        </Button>
      )}
    </>
  );
  const fields = { draft, language, isReadOnly: !canEdit || isPending };
  return (
    <SettingsPage
      title={(name && localized(article.title)) || t("knowledge.new")}
      back={ARTICLES_PATH}
      actions={actions}
      aside={<Details {...fields} />}
    >
      {draft.hasConflict && canEdit && (
        <Banner tone="warning" title={t("settings.conflict")}>
          <Actions>
            <Button size="sm" onPress={() => run(draft.isOutdated ? discard : draft.reload)}>
              {t("settings.conflict.reload")}
            </Button>
            <Button size="sm" onPress={() => run(draft.overwrite)}>
              {t("settings.conflict.overwrite")}
            </Button>
          </Actions>
        </Banner>
      )}
      {!draft.hasConflict && Boolean(draft.error) && (
        <Banner tone="danger" title={t("knowledge.notSaved")}>
          {saveError(draft.error, article)}
        </Banner>
      )}
      {refused === language && incompleteLanguage(article) === language && (
        <Banner tone="danger">{t("knowledge.incomplete", { language: languageName(language) })}</Banner>
      )}
      <Translations
        {...fields}
        onLanguage={setLanguage}
        onUploading={(change) => setUploads((count) => count + change)}
      />
      {dialog}
    </SettingsPage>
  );
}
