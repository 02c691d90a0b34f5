import { Excerpt, LocalizedField, localized, ResourcePage } from "@/forms";
import { t } from "@/i18n";
import { Card, formatNumber } from "@/ui";
import { byPosition } from "./order";
import { useHelpCenter } from "./queries";
import { ReorderButton, ReorderCategories, useIsReordering } from "./Reorder";

export function CategoriesPage() {
  const counts = useHelpCenter().data?.categories;
  const isReordering = useIsReordering();
  return (
    <ResourcePage
      kind="article_category"
      newLabel={t("knowledge.category.new")}
      nameLabel={t("schema.title")}
      titleOf={({ title }) => localized(title)}
      initial={{ title: {} }}
      validate={({ title }) => ({ "/title": !localized(title) && t("settings.required") })}
      sort={(a, b) => byPosition(a.resource, b.resource)}
      actions={<ReorderButton />}
      below={isReordering && <ReorderCategories />}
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
        </Card>
      )}
    </ResourcePage>
  );
}
