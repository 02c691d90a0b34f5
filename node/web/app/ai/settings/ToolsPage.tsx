import { Excerpt, LocalizedField, ResourcePage, type Scope, usePageLocation } from "@/forms";
import { t } from "@/i18n";
import { Badge, Card, Checkbox, Radio, RadioGroup, SkeletonRows, TextField } from "@/ui";
import { type Tool, toolFromOffer, useMcpTools } from "./queries";
import { ToolParameters } from "./ToolParameters";
import { sourceOf, ToolSource } from "./ToolSource";

const TONES = { read_only: "neutral", customer: "info", agent: "warning" } as const;
const NEW_TOOL: Partial<Tool> = {
  approval: "read_only",
  http: { url: "" },
  parameters: [{ name: "email", from_contact: "email" }],
};

export function ApprovalBadge({ tool: { approval } }: { tool: Tool }) {
  return <Badge tone={TONES[approval]}>{t(`ai.permission.${approval}`)}</Badge>;
}

function Permission({ form }: { form: Scope<Tool> }) {
  const { approval, parameters = [] } = form.value;
  const placeholders = parameters.filter((one) => !one.from_contact).map(({ name }) => `{{ ${name} }}`);
  return (
    <Card title={t("ai.permission")}>
      <RadioGroup
        aria-label={t("ai.permission")}
        isDisabled={!form.canEdit}
        value={approval}
        onChange={(next) => form.patch({ approval: next as Tool["approval"], confirmation: undefined })}
      >
        {(["read_only", "customer", "agent"] as const).map((id) => (
          <Radio key={id} value={id} description={t(`ai.permission.${id}.hint`)}>
            {t(`ai.permission.${id}`)}
          </Radio>
        ))}
      </RadioGroup>
      {approval === "customer" && (
        <>
          <LocalizedField
            label={t("ai.confirmation")}
            description={placeholders.length > 0 && t("ai.confirmation.hint", { names: placeholders.join(", ") })}
            {...form.field("confirmation")}
          />
          <Checkbox description={t("ai.idempotent.hint")} {...form.flag("idempotent")}>
            {t("ai.idempotent")}
          </Checkbox>
        </>
      )}
    </Card>
  );
}

/** Finds the inputs that a simple request would not send, such as the one that limits it to the customer. */
function requestError({ http, parameters = [] }: Tool): string | undefined {
  if (!http) return undefined;
  const text = [http.url, http.body, http.result, ...Object.values(http.headers ?? {})].join(" ");
  const used = [...text.matchAll(/\barguments\b(?:\.(\w+))?/g)].map(([, name]) => name);
  const unknown = used.find((name) => name && !parameters.some((one) => one.name === name));
  if (unknown) return t("ai.http.unknown", { name: unknown });
  const unused = used.includes(undefined) ? undefined : parameters.find(({ name }) => !used.includes(name));
  return unused && t("ai.http.unused", { name: `{{ ${unused.name} }}` });
}

export function ToolsPage() {
  const { search } = usePageLocation();
  const server = search.get("server") ?? "";
  const offers = useMcpTools(server);
  const offer = offers.data?.find(({ name }) => name === search.get("name"));
  if (offers.isLoading) return <SkeletonRows count={4} />;
  return (
    <ResourcePage
      kind="ai_tool"
      newLabel={t("ai.tool.new")}
      nameHint={t("ai.tool.name.hint")}
      initial={offer ? toolFromOffer(server, offer) : NEW_TOOL}
      validate={(tool) => ({
        "/integration": sourceOf(tool) === "integration" && !tool.integration && t("settings.required"),
        "/http/url": requestError(tool),
      })}
      columns={[
        {
          label: t("ai.tool.description"),
          cell: ({ resource }) => <Excerpt>{resource.description}</Excerpt>,
          isSecondary: true,
        },
        { label: t("ai.permission"), cell: ({ resource }) => <ApprovalBadge tool={resource} /> },
      ]}
      deleteEffect={() => t("ai.tool.delete")}
    >
      {({ form, nameField }) => (
        <>
          <Card>
            {nameField}
            <TextField
              isRequired
              multiline
              rows={2}
              label={t("ai.tool.description")}
              description={t("ai.tool.description.hint")}
              {...form.text("description")}
            />
          </Card>
          <ToolSource form={form} />
          {sourceOf(form.value) !== "integration" && (
            <>
              <ToolParameters form={form} />
              <Permission form={form} />
            </>
          )}
        </>
      )}
    </ResourcePage>
  );
}
