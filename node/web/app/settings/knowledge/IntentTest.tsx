import type { Schemas } from "@kaiwa/sdk";
import { useMutation } from "@tanstack/react-query";
import { api, errorMessage, unwrap } from "@/data";
import { fieldProblems, inWorkspace } from "@/forms";
import { t } from "@/i18n";
import { Banner } from "@/ui";
import { TestField } from "./TestField";

/** Classifies a sample message with examples that need not be saved. */
export function IntentTest({ examples }: { examples: Record<string, string[]> }) {
  const { mutate, data, error, variables } = useMutation({
    mutationFn: (body: Schemas["IntentTestRequest"]) =>
      unwrap(api.POST("/v1/admin/tenants/{tenant}/intents/try", { ...inWorkspace(), body })),
  });
  const isCurrent = variables?.examples === examples;
  const intent = data?.intent;
  const values = intent && { label: intent.label, percent: Math.floor(intent.confidence * 100) };
  return (
    <>
      <TestField
        label={t("resources.intents.message")}
        action={t("resources.intents.test")}
        onSubmit={(text) => text && mutate({ examples, text })}
      />
      {isCurrent && error && <Banner tone="danger">{fieldProblems(error)[0]?.detail ?? errorMessage(error)}</Banner>}
      {isCurrent && data && (
        <Banner tone={intent?.confident ? "success" : "info"}>
          {values
            ? t(`resources.intents.${intent.confident ? "match" : "closest"}`, values)
            : t("resources.intents.none")}
        </Banner>
      )}
    </>
  );
}
