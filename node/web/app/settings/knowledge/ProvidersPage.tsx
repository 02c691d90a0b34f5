import { t } from "@/i18n";
import { Excerpt, GeneratedFields, ResourcePage } from "../kit";

export function ProvidersPage() {
  return (
    <ResourcePage
      kind="llm_provider"
      newLabel={t("resources.provider.new")}
      initial={{ timeout_ms: 10_000 }}
      columns={[
        { label: t("schema.model"), cell: ({ resource }) => resource.model },
        { label: t("schema.url"), cell: ({ resource }) => <Excerpt>{resource.url}</Excerpt>, isSecondary: true },
      ]}
      deleteEffect={() => t("resources.provider.delete")}
    >
      {(editor) => <GeneratedFields {...editor} schema="LlmProvider" first={["url", "model", "key"]} />}
    </ResourcePage>
  );
}
