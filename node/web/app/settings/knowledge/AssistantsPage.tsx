import { Advanced, ResourcePage, SchemaForm, useResourceList } from "@/forms";
import { t } from "@/i18n";
import { Badge, Banner, Card, LinkButton } from "@/ui";
import { IntentTest } from "./IntentTest";

const FOR_AGENTS = ["suggestions", "summaries", "translation"];
const CLASSIFICATION = ["detect_language", "tags", "intents", "confidence_threshold"];

export function AssistantsPage() {
  const active = useResourceList("assistant").data?.[0]?.name;
  const hasNoProvider = useResourceList("llm_provider").data?.length === 0;
  const providersLink = (
    <LinkButton size="sm" href="/settings/ai-providers">
      {t("settings.page.ai-providers")}
    </LinkButton>
  );
  return (
    <ResourcePage
      kind="assistant"
      newLabel={t("resources.assistant.new")}
      nameHint={t("resources.assistant.nameHint")}
      initial={{ detect_language: true, classification_timeout_ms: 2000, requests_per_day: 10_000 }}
      above={
        hasNoProvider && (
          <Banner tone="info" action={providersLink}>
            {t("resources.assistant.noProvider")}
          </Banner>
        )
      }
      columns={[
        { label: t("schema.llm_provider"), cell: ({ resource }) => resource.llm_provider ?? t("common.none") },
        {
          label: t("resources.status"),
          cell: ({ name }) =>
            name === active ? (
              <Badge tone="success">{t("resources.active")}</Badge>
            ) : (
              <Badge>{t("resources.inactive")}</Badge>
            ),
          isCompact: true,
        },
      ]}
      deleteEffect={() => t("resources.assistant.delete")}
    >
      {({ form, nameField }) => (
        <>
          <Card>
            {nameField}
            <SchemaForm schema="Assistant" form={form} only={["llm_provider"]} />
          </Card>
          <Card title={t("resources.assistant.forAgents")}>
            <SchemaForm schema="Assistant" form={form} only={FOR_AGENTS} />
          </Card>
          <Card title={t("resources.intents.title")} description={t("resources.intents.hint")}>
            <SchemaForm schema="Assistant" form={form} only={["intent_examples"]} />
            {form.canEdit && Object.keys(form.value.intent_examples ?? {}).length > 0 && (
              <IntentTest examples={form.value.intent_examples ?? {}} />
            )}
          </Card>
          <Card title={t("resources.assistant.classification")}>
            <SchemaForm schema="Assistant" form={form} only={CLASSIFICATION} />
          </Card>
          <Advanced>
            <SchemaForm
              schema="Assistant"
              form={form}
              omit={["llm_provider", "intent_examples", ...FOR_AGENTS, ...CLASSIFICATION]}
            />
          </Advanced>
        </>
      )}
    </ResourcePage>
  );
}
