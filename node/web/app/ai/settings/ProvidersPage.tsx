import { useMutation } from "@tanstack/react-query";
import { Cloud, PlugZap, Server } from "lucide-react";
import { api, errorMessage, unwrap } from "@/data";
import {
  Actions,
  DurationField,
  Excerpt,
  Hint,
  inWorkspace,
  ResourcePage,
  SecretField,
  Tiles,
  useCanWrite,
  usePageLocation,
} from "@/forms";
import { t } from "@/i18n";
import { Banner, Button, Card, Checkbox, TextField } from "@/ui";

const PRESETS: Record<string, string> = {
  OpenAI: "https://api.openai.com/v1",
  "Google Gemini": "https://generativelanguage.googleapis.com/v1beta/openai",
  Mistral: "https://api.mistral.ai/v1",
  OpenRouter: "https://openrouter.ai/api/v1",
  "llama.cpp": "http://127.0.0.1:8080/v1",
  Ollama: "http://127.0.0.1:11434/v1",
};

function ConnectionTest({ name, isDirty }: { name: string; isDirty: boolean }) {
  const { mutate, data, error, isPending } = useMutation({
    mutationFn: () =>
      unwrap(api.POST("/v1/admin/tenants/{tenant}/llm-providers/try", { ...inWorkspace(), body: { name } })),
  });
  const failure = error ? errorMessage(error) : data?.error;
  return (
    <Card title={t("ai.provider.test")} description={t("ai.provider.test.hint")}>
      {failure && (
        <Banner tone="danger" title={t("ai.provider.failed")}>
          {failure}
        </Banner>
      )}
      {data && !failure && (
        <Banner
          tone={data.structured_output ? "success" : "warning"}
          title={t("ai.provider.answered", { count: data.duration_ms })}
        >
          {t(data.structured_output ? "ai.provider.structured" : "ai.provider.unstructured")}
        </Banner>
      )}
      <Actions>
        <Button icon={PlugZap} isPending={isPending} isDisabled={isDirty} onPress={() => mutate()}>
          {t("ai.provider.send")}
        </Button>
        {isDirty && <Hint>{t("ai.provider.saveFirst")}</Hint>}
      </Actions>
    </Card>
  );
}

export function ProvidersPage() {
  const { base } = usePageLocation();
  const canWrite = useCanWrite("llm_provider");
  const presets = Object.entries(PRESETS).map(([name, url]) => ({
    href: `${base}/new?${new URLSearchParams({ name })}`,
    icon: url.startsWith("https") ? <Cloud /> : <Server />,
    title: name,
    description: t(url.startsWith("https") ? "ai.provider.hosted" : "ai.provider.local"),
  }));
  return (
    <ResourcePage
      kind="llm_provider"
      stayOnCreate
      newLabel={t("ai.provider.new")}
      initial={(search) => ({ url: PRESETS[search.get("name") ?? ""], timeout_ms: 20_000 })}
      columns={[
        { label: t("schema.model"), cell: ({ resource }) => resource.model },
        { label: t("schema.url"), cell: ({ resource }) => <Excerpt>{resource.url}</Excerpt>, isSecondary: true },
      ]}
      below={canWrite && <Tiles title={t("ai.provider.presets")} items={presets} />}
      deleteEffect={() => t("ai.provider.delete")}
      footer={({ saved, form }) =>
        saved && canWrite && <ConnectionTest key={saved.version} name={saved.name} isDirty={form.isDirty} />
      }
    >
      {({ form, nameField }) => (
        <>
          <Card>
            {nameField}
            <TextField
              isRequired
              type="url"
              label={t("ai.provider.url")}
              description={t("ai.provider.url.hint")}
              placeholder="https://llm.example/v1"
              {...form.text("url")}
            />
            <SecretField label={t("ai.provider.key")} {...form.field("key")} />
          </Card>
          <Card>
            <TextField
              isRequired
              label={t("schema.model")}
              description={t("ai.provider.model.hint")}
              {...form.text("model")}
            />
            <Checkbox description={t("ai.provider.reasoning.hint")} {...form.flag("reasoning")}>
              {t("ai.provider.reasoning")}
            </Checkbox>
            <DurationField
              label={t("ai.provider.timeout")}
              units={["second", "minute"]}
              defaultMs={10_000}
              {...form.field("timeout_ms")}
            />
          </Card>
        </>
      )}
    </ResourcePage>
  );
}
