import type { Schemas } from "@kaiwa/sdk";
import { ExternalLink } from "lucide-react";
import { api, unwrap, useDirectory } from "@/data";
import {
  Actions,
  Advanced,
  ChoiceField,
  CopyField,
  changeResources,
  Hint,
  ImageField,
  type Item,
  inWorkspace,
  Loaded,
  LocalAddressNotice,
  LocalizedField,
  languageName,
  localized,
  ResourceField,
  refreshSettings,
  SettingsForm,
  SettingsPage,
  useCanWrite,
  useForm,
  useResourceList,
} from "@/forms";
import { ResourceHistory } from "@/forms/ResourceActions";
import { language, t } from "@/i18n";
import { ColorField } from "@/settings/widgets/ColorField";
import { Badge, Banner, Card, Checkbox, LinkButton, TextField } from "@/ui";
import { fetchHelpCenter, useHelpCenter } from "./queries";

type Settings = Schemas["HelpCenter"];
type Status = Schemas["HelpCenterStatus"];

export function HelpCenterPage() {
  const settings = useResourceList("help_center");
  const widgets = useResourceList("widget");
  const status = useHelpCenter();
  const saved = settings.data?.[0];
  const loading = [settings, widgets, status].find(({ data }) => !data);
  return (
    <SettingsPage actions={saved && <ResourceHistory kind="help_center" saved={saved} />}>
      {loading && <Loaded<unknown> query={loading}>{() => null}</Loaded>}
      {settings.data && widgets.data && status.data && (
        <HelpCenterForm saved={saved} widgets={widgets.data} status={status.data} />
      )}
    </SettingsPage>
  );
}

/** Adds the site's origin to the widget's allowed websites, unless it is already there. */
async function allowWidget({ name, resource, version }: Item<"widget">, url: string) {
  const { origin } = new URL(url);
  if (resource.origins.some((allowed) => allowed === "*" || allowed === origin)) return;
  const origins = [...resource.origins, origin];
  await changeResources([{ kind: "widget", name, resource: { ...resource, origins }, expected_version: version }]);
}

/** Creates a widget for the site, so that a workspace without one can be contacted from there. Returns its name. */
async function createWidget({ color, logo }: Settings, url: string) {
  const name = "help-center";
  const resource = { origins: [new URL(url).origin], articles: true, color, logo };
  await changeResources([{ kind: "widget", name, resource, expected_version: 0 }]);
  return name;
}

function HelpCenterForm({
  saved,
  widgets,
  status,
}: {
  saved: Item<"help_center"> | undefined;
  widgets: Item<"widget">[];
  status: Status;
}) {
  const workspace = useDirectory().data?.workspace ?? "";
  const [first] = widgets;
  const createsWidget = !saved && !first;
  const form = useForm<Settings>({
    saved: saved?.resource ?? {
      title: { [language]: t("knowledge.site.defaultTitle", { workspace }) },
      published: true,
      default_language: language,
      color: first?.resource.color,
      logo: first?.resource.logo,
      widget: first?.name,
    },
    isNew: !saved,
    canEdit: useCanWrite("help_center"),
    validate: ({ title }) => ({ "/title": !localized(title) && t("settings.required") }),
    async save(value) {
      const body = createsWidget
        ? { ...value, widget: await createWidget(value, value.base_url || status.url) }
        : value;
      const headers = saved ? { "If-Match": `"${saved.version}"` } : { "If-None-Match": "*" };
      const request = { ...inWorkspace({ name: saved?.name ?? "default" }), headers, body };
      await unwrap(api.PUT("/v1/admin/tenants/{tenant}/resources/help_center/{name}", request));
      await refreshSettings();
      const widget = widgets.find(({ name }) => name === body.widget);
      if (widget) await allowWidget(widget, (await fetchHelpCenter()).url);
    },
  });
  const codes = [...new Set([...Object.keys(status.languages), form.value.default_language ?? "en"])];
  const counts = Object.entries(status.languages).map(([code, count]) =>
    t("knowledge.site.count", { count, language: languageName(code) }),
  );
  return (
    <SettingsForm form={form} bar={saved ? undefined : { saveLabel: t("knowledge.site.publish") }}>
      <Card>
        <Actions>
          <Badge tone={status.published ? "success" : undefined}>
            {t(status.published ? "knowledge.site.online" : "knowledge.site.offline")}
          </Badge>
          <Hint>{counts.join(" · ") || t("knowledge.site.empty")}</Hint>
        </Actions>
        {status.published && (
          <>
            <CopyField label={t("knowledge.site.address")} value={`${status.url}/`} />
            <LocalAddressNotice url={status.url} />
            <Actions>
              <LinkButton icon={ExternalLink} target="_blank" href={`${status.url}/`}>
                {t("knowledge.site.open")}
              </LinkButton>
            </Actions>
          </>
        )}
        {saved ? (
          <Checkbox description={t("knowledge.site.published.hint")} {...form.flag("published")}>
            {t("knowledge.site.published")}
          </Checkbox>
        ) : (
          <Hint>{t("knowledge.site.published.hint")}</Hint>
        )}
      </Card>
      <Card title={t("knowledge.site.appearance")}>
        <LocalizedField label={t("common.name")} {...form.field("title")} />
        <LocalizedField
          label={t("knowledge.site.headline")}
          placeholder={t("knowledge.site.headline.default")}
          {...form.field("headline")}
        />
        <ImageField label={t("widgets.logo")} {...form.field("logo")} />
        <ColorField label={t("widgets.color")} {...form.field("color")} />
        <TextField
          type="url"
          label={t("knowledge.site.website")}
          placeholder="https://shop.example"
          {...form.text("website_url")}
        />
        <ResourceField
          isOptional
          kind="widget"
          label={t("settings.page.widgets")}
          description={t("knowledge.site.widget.hint")}
          {...form.field("widget")}
        />
        {createsWidget && <Hint>{t("knowledge.site.widget.new")}</Hint>}
        {!createsWidget && !form.value.widget && <Banner tone="warning">{t("knowledge.site.widget.none")}</Banner>}
        <ChoiceField
          label={t("knowledge.site.language")}
          description={t("knowledge.site.language.hint")}
          items={codes.map((id) => ({ id, label: languageName(id) }))}
          {...form.field("default_language")}
          value={form.value.default_language ?? "en"}
        />
      </Card>
      <Advanced title={t("knowledge.site.advanced")}>
        <TextField
          type="url"
          label={t("knowledge.site.domain")}
          description={t("knowledge.site.domain.hint")}
          placeholder="https://help.shop.example"
          {...form.text("base_url")}
        />
        <CopyField label={t("knowledge.site.sitemap")} value={`${status.url}/sitemap.xml`} />
        <Checkbox {...form.flag("noindex")}>{t("knowledge.site.noindex")}</Checkbox>
      </Advanced>
    </SettingsForm>
  );
}
