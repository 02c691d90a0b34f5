import { api, unwrap } from "@/data";
import {
  ChoiceField,
  FieldRow,
  type Item,
  inWorkspace,
  Loaded,
  NumberField,
  type Resource,
  refreshSettings,
  SettingsForm,
  SettingsPage,
  useCanWrite,
  useForm,
  useResourceList,
} from "@/forms";
import { ResourceHistory } from "@/forms/ResourceActions";
import { locale, t } from "@/i18n";
import { Card, channelLabel } from "@/ui";
import { CHANNELS } from "./model";

/** The name of the one resource that reports use. */
const NAME = "default";
const AMOUNT = { min: 0, step: "any", placeholder: "0" } as const;

export function CostsPage() {
  const query = useResourceList("costs");
  const saved = query.data?.find(({ name }) => name === NAME);
  return (
    <SettingsPage actions={saved && <ResourceHistory kind="costs" saved={saved} />}>
      <Loaded query={query}>{() => <CostsForm saved={saved} />}</Loaded>
    </SettingsPage>
  );
}

function CostsForm({ saved }: { saved?: Item<"costs"> }) {
  const form = useForm<Resource<"costs">>({
    saved: saved?.resource ?? { currency: locale.startsWith("ja") ? "JPY" : "USD" },
    save: async (body) => {
      await unwrap(
        api.PUT("/v1/admin/tenants/{tenant}/resources/costs/{name}", { ...inWorkspace({ name: NAME }), body }),
      );
      await refreshSettings();
    },
    canEdit: useCanWrite("costs"),
  });
  const names = new Intl.DisplayNames(locale, { type: "currency" });
  const currencies = Intl.supportedValuesOf("currency").map((id) => ({ id, label: `${id} · ${names.of(id)}` }));
  const channels = new Set([...CHANNELS, ...Object.keys(saved?.resource.per_conversation ?? {})]);
  return (
    <SettingsForm form={form}>
      <Card>
        <ChoiceField
          label={t("reports.costs.currency")}
          description={t("reports.costs.currency.hint")}
          items={currencies}
          {...form.field("currency")}
        />
        {(["per_month", "per_handle_hour", "per_bot_conversation"] as const).map((key) => (
          <NumberField
            key={key}
            label={t(`reports.costs.${key}`)}
            description={t(`reports.costs.${key}.hint`)}
            {...AMOUNT}
            {...form.field(key)}
          />
        ))}
      </Card>
      <Card title={t("reports.costs.channels")} description={t("reports.costs.channels.hint")}>
        <FieldRow>
          {[...channels].map((channel) => (
            <NumberField
              key={channel}
              label={channelLabel(channel)}
              {...AMOUNT}
              {...form.at("per_conversation").field(channel)}
            />
          ))}
        </FieldRow>
      </Card>
    </SettingsForm>
  );
}
