import { useQuery } from "@tanstack/react-query";
import { useNavigate } from "@tanstack/react-router";
import { Check, Languages, Plus } from "lucide-react";
import { api, keys, unwrap } from "@/data";
import {
  COMMON_LANGUAGES,
  editPath,
  type Item,
  ItemTable,
  inWorkspace,
  Loaded,
  languageName,
  SettingsPage,
  useCanWrite,
  usePageLocation,
  useResourceList,
} from "@/forms";
import { t } from "@/i18n";
import { Badge, Button, EmptyState, Picker, toast } from "@/ui";
import { LanguageEditor } from "./LanguageEditor";
import { progressOf, type Setting } from "./model";

const OFFERED = [...COMMON_LANGUAGES.filter((code) => code !== "zh"), "zh-Hans", "zh-Hant", "he"];

function AddLanguage({ taken }: { taken: string[] }) {
  const { base } = usePageLocation();
  const navigate = useNavigate();
  const items = OFFERED.filter((id) => !taken.includes(id)).map((id) => ({ id, label: languageName(id) }));
  function open(code: string) {
    if (/^[a-z]{2,3}(-[A-Za-z0-9]{2,8})?$/.test(code)) void navigate({ href: editPath(base, code) });
    else toast.error(t("widgets.translations.invalidCode"));
  }
  return (
    <Picker
      label={t("widgets.translations.add")}
      placement="bottom end"
      items={items.sort((a, b) => a.label.localeCompare(b.label))}
      onSelect={open}
      onCreate={open}
    >
      <Button variant="primary" icon={Plus}>
        {t("widgets.translations.add")}
      </Button>
    </Picker>
  );
}

function LanguageList({ settings, languages }: { settings: Setting[]; languages: Item<"translation">[] }) {
  const { base, title } = usePageLocation();
  const rows = languages.map(({ name, resource }) => ({ name, ...progressOf(settings, name, resource.texts ?? {}) }));
  return (
    <ItemTable
      label={title}
      items={rows}
      rowKey={({ name }) => name}
      href={({ name }) => editPath(base, name)}
      empty={
        <EmptyState
          icon={Languages}
          title={t("widgets.translations.none")}
          description={t("widgets.translations.none.hint")}
        />
      }
      columns={[
        { label: t("widgets.translations.language"), cell: ({ name }) => languageName(name) },
        {
          label: t("widgets.translations.status"),
          cell: ({ missing }) =>
            missing ? (
              <Badge tone="warning">{t("widgets.translations.missing.count", { count: missing })}</Badge>
            ) : (
              <Badge tone="success" icon={Check}>
                {t("widgets.translations.complete")}
              </Badge>
            ),
        },
      ]}
    />
  );
}

/** The workspace's languages, and at `edit?name=CODE` every automatic text beside its translation into one of them. */
export function TranslationsPage() {
  const { base, segments, search } = usePageLocation();
  const canWrite = useCanWrite("translation");
  const stored = useResourceList("translation");
  const texts = useQuery({
    queryKey: [...keys.settings, "translatable-texts"],
    queryFn: () => unwrap(api.GET("/v1/admin/tenants/{tenant}/translatable-texts", inWorkspace())),
    staleTime: 0,
  });
  const query = {
    data: stored.data && texts.data && { languages: stored.data, settings: texts.data.settings },
    error: stored.error ?? texts.error,
    refetch: () => Promise.all([stored.refetch(), texts.refetch()]),
  };
  const language = segments.length ? search.get("name") : undefined;
  if (language && query.data) {
    const saved = query.data.languages.find(({ name }) => name === language);
    return <LanguageEditor key={language} language={language} saved={saved} settings={query.data.settings} />;
  }
  const actions = canWrite && !language && <AddLanguage taken={stored.data?.map(({ name }) => name) ?? []} />;
  return (
    <SettingsPage actions={actions} {...(language && { title: languageName(language), back: base })}>
      <Loaded query={query}>{(data) => <LanguageList {...data} />}</Loaded>
    </SettingsPage>
  );
}
