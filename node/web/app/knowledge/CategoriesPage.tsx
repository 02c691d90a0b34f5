import { Excerpt, LocalizedField, localized, NumberField, ResourcePage } from "@/forms";
import { t } from "@/i18n";
import { Card, formatNumber } from "@/ui";
import { useHelpCenter } from "./queries";

const LAST = Number.MAX_SAFE_INTEGER;

export function CategoriesPage() {
  const counts = useHelpCenter().data?.categories;
  return (
    <ResourcePage
      kind="article_category"
      newLabel={t("knowledge.category.new")}
      nameLabel={t("schema.title")}
      titleOf={({ title }) => localized(title)}
      initial={{ title: {} }}
      validate={({ title }) => ({ "/title": !localized(title) && t("settings.required") })}
      sort={(a, b) => (a.resource.position ?? LAST) - (b.resource.position ?? LAST)}
      columns={[
        {
          label: t("knowledge.description"),
          cell: ({ resource }) => <Excerpt>{localized(resource.description)}</Excerpt>,
          isSecondary: true,
        },
        {
          label: t("knowledge.category.count"),
          cell: ({ name }) => counts && formatNumber(counts[name] ?? 0),
          isCompact: true,
        },
      ]}
      deleteEffect={({ name }) => t("knowledge.category.delete", { count: counts?.[name] ?? 0 })}
    >
      {({ form }) => (
        <Card>
          <LocalizedField label={t("schema.title")} {...form.field("title")} />
          <LocalizedField label={t("knowledge.description")} {...form.field("description")} />
          <NumberField
            label={t("knowledge.position")}
            description={t("knowledge.position.hint")}
            min={0}
            {...form.field("position")}
          />
        </Card>
      )}
    </ResourcePage>
  );
}
