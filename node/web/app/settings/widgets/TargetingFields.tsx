import type { Schemas } from "@kaiwa/sdk";
import { ChoicesField, FieldRow, ListField, type Scope, useResourceList } from "@/forms";
import { t } from "@/i18n";

type Targeting = Schemas["WidgetTargeting"];

/** What a widget and a proactive message have in common. Only the latter can have the single `page` of release 1.0. */
type Targeted = Pick<Schemas["ProactiveMessage"], "targeting" | "segments" | "page">;

const DEVICES = ["desktop", "tablet", "phone"] as const;
const PAGE_LISTS = ["pages", "excluded_pages"] as const;

/** Returns an error for each list with an invalid page, by JSON pointer below `prefix`. */
export function targetingErrors({ targeting }: Targeted, prefix = "") {
  return Object.fromEntries(
    PAGE_LISTS.map((list) => {
      const page = targeting?.[list]?.find((pattern) => !/^([/*]|https?:\/\/)\S*$/.test(pattern));
      return [`${prefix}/targeting/${list}`, page && t("widgets.targeting.invalid", { page })];
    }),
  );
}

/** Where and for whom a widget or a proactive message appears. */
export function TargetingFields({ scope }: { scope: Scope<Targeted | undefined> }) {
  const segments = useResourceList("segment").data ?? [];
  const { targeting, page } = scope.value ?? {};
  const fields = scope.at("targeting");
  return (
    <>
      <FieldRow>
        <ListField
          label={t("widgets.targeting.pages")}
          description={t("widgets.targeting.pages.hint")}
          placeholder={t("widgets.targeting.pages.all")}
          {...fields.field("pages")}
          value={page ? [page, ...(targeting?.pages ?? [])] : targeting?.pages}
          onChange={(pages) => scope.patch({ ...(page && { page: undefined }), targeting: { ...targeting, pages } })}
        />
        <ListField
          label={t("widgets.targeting.excluded")}
          description={t("widgets.targeting.excluded.hint")}
          placeholder={t("common.none")}
          {...fields.field("excluded_pages")}
        />
      </FieldRow>
      <FieldRow>
        <ChoicesField
          label={t("widgets.targeting.audience")}
          placeholder={t("widgets.everyone")}
          items={segments.map(({ name, resource }) => ({ id: name, label: resource.title }))}
          {...scope.field("segments")}
        />
        <ChoicesField
          label={t("widgets.targeting.devices")}
          placeholder={t("widgets.targeting.devices.all")}
          items={DEVICES.map((id) => ({ id, label: t(`widgets.targeting.${id}`) }))}
          {...fields.field("devices")}
          onChange={(devices) => fields.patch({ devices: devices as Targeting["devices"] })}
        />
      </FieldRow>
    </>
  );
}
