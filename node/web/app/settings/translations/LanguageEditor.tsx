import type { Schemas } from "@kaiwa/sdk";
import { useNavigate } from "@tanstack/react-router";
import { Languages, Trash2 } from "lucide-react";
import { useState } from "react";
import { defaultName, errorMessage } from "@/data";
import {
  changeResources,
  DeleteDialog,
  Hint,
  type Item,
  kindName,
  languageName,
  type Scope,
  SettingsForm,
  SettingsPage,
  useCanWrite,
  useForm,
  usePageLocation,
} from "@/forms";
import { pathOf } from "@/forms/dependents";
import { ResourceHistory } from "@/forms/ResourceActions";
import { t } from "@/i18n";
import { Badge, Card, Checkbox, EmptyState, IconButton, LinkButton, TextField, toast } from "@/ui";
import { isMissing, progressOf, type Setting, type Texts, textOf, unknownPlaceholder, unusedOf } from "./model";
import styles from "./Translations.module.css";

const kind = "translation";

interface RowProps {
  text: Schemas["TranslatableText"];
  language: string;
  texts: Scope<Texts>;
}

function Row({ text, language, texts }: RowProps) {
  const own = text.own[language];
  return (
    <div className={styles.row}>
      <div className={styles.original}>
        <p dir="auto">{text.original}</p>
        {isMissing(text, language, texts.value) && <Badge tone="warning">{t("widgets.translations.missing")}</Badge>}
      </div>
      <div>
        <div lang={language} dir={/^(ar|fa|he|ur)\b/.test(language) ? "rtl" : undefined}>
          <TextField
            aria-label={text.original}
            multiline
            rows={1}
            {...texts.text(text.original)}
            value={own ?? textOf(texts.value, text.original)}
            isReadOnly={Boolean(own) || !texts.canEdit}
          />
        </div>
        {own && <small className={styles.note}>{t("widgets.translations.own")}</small>}
      </div>
    </div>
  );
}

function SettingCard({ setting, ...props }: { setting: Setting } & Omit<RowProps, "text">) {
  const title = setting.title ?? defaultName(setting.kind, setting.name);
  const href = setting.kind === "queue" ? `/settings/queues/${setting.name}` : pathOf(setting);
  const link = href && (
    <LinkButton size="sm" href={href}>
      {t("widgets.translations.editOriginal")}
    </LinkButton>
  );
  return (
    <Card title={title} description={kindName(setting.kind)} action={link}>
      {setting.texts.map((text) => (
        <Row key={text.original} text={text} {...props} />
      ))}
    </Card>
  );
}

/** The translations whose original was changed or deleted. They stay until removed, so that they can be reused. */
function UnusedCard({ settings, texts }: { settings: Setting[]; texts: Scope<Texts> }) {
  const unused = unusedOf(settings, texts.value);
  if (!unused.length) return null;
  return (
    <Card title={t("widgets.translations.unused")} description={t("widgets.translations.unused.hint")}>
      {unused.map((original) => (
        <div key={original} className={styles.row}>
          <div className={styles.original}>
            <p dir="auto">{original}</p>
          </div>
          <div className={styles.original}>
            <p dir="auto">{texts.value[original]}</p>
            {texts.canEdit && (
              <IconButton
                icon={Trash2}
                size="sm"
                label={t("widgets.translations.remove")}
                onPress={() => texts.text(original).onChange("")}
              />
            )}
          </div>
        </div>
      ))}
    </Card>
  );
}

function DeleteLanguage({ saved: { name, resource, version } }: { saved: Item<"translation"> }) {
  const { base } = usePageLocation();
  const navigate = useNavigate();
  const [isAsking, setAsking] = useState(false);
  const title = t("settings.delete", { name: languageName(name) });
  async function remove() {
    await changeResources([{ kind, name, expected_version: version }]);
    const undo = () =>
      changeResources([{ kind, name, resource, expected_version: 0 }]).catch((error) =>
        toast.error(errorMessage(error)),
      );
    toast(t("settings.deleted", { name: languageName(name) }), { undo });
    await navigate({ href: base, ignoreBlocker: true });
  }
  return (
    <>
      <IconButton icon={Trash2} label={t("common.delete")} onPress={() => setAsking(true)} />
      {isAsking && (
        <DeleteDialog title={title} onDelete={remove} onClose={() => setAsking(false)}>
          {t("widgets.translations.delete")}
        </DeleteDialog>
      )}
    </>
  );
}

interface LanguageEditorProps {
  language: string;
  /** `undefined` until the first translation is saved. */
  saved: Item<"translation"> | undefined;
  settings: Setting[];
}

/** Every automatic text of the workspace beside its translation into one language. */
export function LanguageEditor({ language, saved, settings }: LanguageEditorProps) {
  const { base } = usePageLocation();
  const [onlyMissing, setOnlyMissing] = useState(false);
  const stored = saved?.resource.texts ?? {};
  const form = useForm<Texts>({
    saved: stored,
    canEdit: useCanWrite(kind),
    validate: (texts) =>
      Object.fromEntries(
        Object.entries(texts).map(([original, translation]) => {
          const name = unknownPlaceholder(original, translation);
          const pointer = `/${original.replaceAll("~", "~0").replaceAll("/", "~1")}`;
          return [pointer, name && t("widgets.translations.placeholder", { name })];
        }),
      ),
    save(edited) {
      const texts = Object.fromEntries(Object.entries(edited).filter(([, text]) => text.trim()));
      return changeResources([{ kind, name: language, resource: { texts }, expected_version: saved?.version ?? 0 }]);
    },
  });
  const { total, missing } = progressOf(settings, language, form.value);
  const progress = t("widgets.translations.progress", { done: total - missing, total });
  // The filter goes by what is saved, so that a row stays while it is being filled in.
  const shown = settings.flatMap((setting) => {
    const texts = setting.texts.filter((text) => !onlyMissing || isMissing(text, language, stored));
    return texts.length ? { ...setting, texts } : [];
  });
  const actions = saved && (
    <>
      <ResourceHistory kind={kind} saved={saved} onReverted={form.discard} />
      {form.canEdit && <DeleteLanguage saved={saved} />}
    </>
  );
  return (
    <SettingsPage title={languageName(language)} back={base} actions={actions}>
      <SettingsForm form={form}>
        {total ? (
          <Card>
            <div className={styles.summary}>
              <strong>{progress}</strong>
              <Checkbox isSelected={onlyMissing} onChange={setOnlyMissing}>
                {t("widgets.translations.onlyMissing")}
              </Checkbox>
            </div>
            <progress className={styles.progress} aria-label={progress} value={total - missing} max={total} />
            <Hint>{t("widgets.translations.hint")}</Hint>
          </Card>
        ) : (
          <EmptyState
            icon={Languages}
            title={t("widgets.translations.empty")}
            description={t("widgets.translations.empty.hint")}
            action={<LinkButton href="/settings/widgets">{t("settings.page.widgets")}</LinkButton>}
          />
        )}
        {shown.map((setting) => (
          <SettingCard key={`${setting.kind}/${setting.name}`} setting={setting} language={language} texts={form} />
        ))}
        {!onlyMissing && <UnusedCard settings={settings} texts={form} />}
      </SettingsForm>
    </SettingsPage>
  );
}
