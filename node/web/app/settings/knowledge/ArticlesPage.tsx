import { language, t } from "@/i18n";
import { Badge, Card, Checkbox } from "@/ui";
import { Excerpt, ListField, LocalizedField, languageName, localized, ResourcePage } from "../kit";
import { SearchCard, TranslateCard, UnansweredCard, VotesCard } from "./articleCards";

export function ArticlesPage() {
  return (
    <ResourcePage
      kind="article"
      newLabel={t("resources.article.new")}
      nameLabel={t("schema.title")}
      titleOf={({ title }) => localized(title)}
      initial={(search) => ({
        title: Object.fromEntries(search.getAll("title").map((title) => [language, title])),
        text: {},
      })}
      stayOnCreate
      validate={({ title, text }) => {
        const count = Object.keys({ ...title, ...text }).length || 1;
        const check = (texts: object) =>
          Object.keys(texts).length < count && t(count > 1 ? "resources.article.incomplete" : "settings.required");
        return { "/title": check(title), "/text": check(text) };
      }}
      columns={[
        {
          label: t("schema.languages"),
          cell: ({ resource }) => <Excerpt>{Object.keys(resource.title).map(languageName).join(", ")}</Excerpt>,
          isSecondary: true,
        },
        {
          label: t("schema.visibility"),
          cell: ({ resource }) =>
            resource.internal ? (
              <Badge tone="note">{t("schema.internal")}</Badge>
            ) : (
              <Badge>{t("resources.article.public")}</Badge>
            ),
          isCompact: true,
        },
      ]}
      below={<UnansweredCard />}
      aside={({ form, saved }) => (
        <>
          {saved && <VotesCard article={saved.name} />}
          <TranslateCard form={form} />
          <SearchCard />
        </>
      )}
      deleteEffect={() => t("resources.article.delete")}
    >
      {({ form }) => (
        <Card>
          <LocalizedField label={t("schema.title")} {...form.field("title")} />
          <LocalizedField label={t("schema.text")} multiline rows={8} {...form.field("text")} />
          <ListField
            label={t("schema.keywords")}
            description={t("resources.article.keywordsHint")}
            {...form.field("keywords")}
          />
          <Checkbox description={t("resources.article.internalHint")} {...form.flag("internal")}>
            {t("schema.internal")}
          </Checkbox>
        </Card>
      )}
    </ResourcePage>
  );
}
