import type { Schemas } from "@kaiwa/sdk";
import { useState } from "react";
import { Advanced, FieldRow, OAuthClientFields, ResourceField, SchemaForm, type Scope, SecretField } from "@/forms";
import { serverSentence, t } from "@/i18n";
import { Card, Radio, RadioGroup, Select, TextField } from "@/ui";
import { type Tool, toolFromOffer, useMcpTools } from "./queries";
import { toExpression, toTemplate } from "./urlTemplate";

const METHODS = ["GET", "POST", "PUT", "PATCH", "DELETE"].map((id) => ({ id, label: id }));
const SOURCES = {
  http: { http: { url: "" } },
  mcp: { mcp: { server: "", tool: "" } },
  integration: { approval: "read_only", parameters: undefined, confirmation: undefined },
} satisfies Record<string, Partial<Tool>>;
type Source = keyof typeof SOURCES;
type Http = Schemas["AiToolHttp"];

export const sourceOf = ({ http, mcp }: Tool): Source => (http ? "http" : mcp ? "mcp" : "integration");

function HttpFields({ form }: { form: Scope<Tool> }) {
  const http = form.at("http") as Scope<Http>;
  const { url = "", body, method = body ? "POST" : "GET", headers = {}, secrets = {} } = http.value;
  const [typed, setTyped] = useState("");
  const template = toExpression(typed) === url ? typed : toTemplate(url);

  function setMethod(method: string) {
    http.patch({ method, body: method === "GET" || method === "DELETE" ? undefined : (body ?? "arguments") });
    if (method !== "GET" && form.value.approval === "read_only") form.patch({ approval: "agent" });
  }

  function setToken(token: string | undefined) {
    const { Authorization: _, ...otherHeaders } = headers;
    const { token: __, ...otherSecrets } = secrets;
    if (!token) return http.patch({ headers: otherHeaders, secrets: otherSecrets });
    http.patch({ headers: { Authorization: "'Bearer ' + secrets.token", ...headers }, secrets: { ...secrets, token } });
  }

  function setTemplate(text: string) {
    setTyped(text);
    http.patch({ url: toExpression(text) });
  }

  return (
    <>
      {template === undefined ? (
        <TextField isRequired label={t("ai.http.expression")} {...http.text("url")} />
      ) : (
        <TextField
          isRequired
          label={t("schema.url")}
          description={t("ai.http.url.hint", { example: "{{ order }}" })}
          placeholder="https://shop.example/orders/{{ order }}?email={{ email }}"
          {...http.text("url")}
          value={template}
          onChange={setTemplate}
        />
      )}
      <FieldRow>
        <Select
          label={t("ai.http.method")}
          description={body === "arguments" ? t("ai.http.body") : undefined}
          items={METHODS}
          isDisabled={!form.canEdit}
          value={method}
          onChange={setMethod}
        />
        {!http.value.oauth && (
          <SecretField label={t("ai.bearer")} isDisabled={!form.canEdit} value={secrets.token} onChange={setToken} />
        )}
      </FieldRow>
      <OAuthClientFields form={http.at("oauth")} onEnable={() => setToken(undefined)} />
      <Advanced isLazy={!http.errors.length} title={t("ai.http.advanced")}>
        <SchemaForm schema="AiToolHttp" form={http} only={["headers", "body", "encoding", "secrets"]} />
        <TextField
          label={t("ai.http.result")}
          description={t("ai.http.result.hint")}
          placeholder="answer.order.status"
          {...http.text("result")}
        />
      </Advanced>
    </>
  );
}

function McpFields({ form }: { form: Scope<Tool> }) {
  const { server = "", tool = "" } = form.value.mcp ?? {};
  const { data, error } = useMcpTools(form.canEdit ? server : undefined);
  const offers = data?.filter(({ unsupported }) => !unsupported.length) ?? [];
  const names = new Set([...offers.map(({ name }) => name), tool].filter(Boolean));
  return (
    <FieldRow>
      <ResourceField
        kind="mcp_server"
        label={t("ai.source.mcp")}
        {...form.at("mcp").field("server")}
        value={server || undefined}
        onChange={(next) => form.patch({ mcp: { server: next ?? "", tool: "" } })}
      />
      <Select
        label={t("ai.tool")}
        description={error ? serverSentence(error.message) : undefined}
        items={[...names].map((id) => ({ id, label: id }))}
        {...form.at("mcp").field("tool")}
        onChange={(name) => {
          const offer = offers.find((one) => one.name === name);
          if (offer) form.patch(toolFromOffer(server, offer));
        }}
      />
    </FieldRow>
  );
}

/** Where a tool's calls go. */
export function ToolSource({ form }: { form: Scope<Tool> }) {
  const source = sourceOf(form.value);
  return (
    <Card title={t("ai.source")}>
      <RadioGroup
        aria-label={t("ai.source")}
        orientation="horizontal"
        isDisabled={!form.canEdit}
        value={source}
        onChange={(next) =>
          form.patch({ http: undefined, mcp: undefined, integration: undefined, ...SOURCES[next as Source] })
        }
      >
        {(Object.keys(SOURCES) as Source[]).map((id) => (
          <Radio key={id} value={id}>
            {t(`ai.source.${id}`)}
          </Radio>
        ))}
      </RadioGroup>
      {source === "http" && <HttpFields form={form} />}
      {source === "mcp" && <McpFields form={form} />}
      {source === "integration" && (
        <ResourceField
          kind="integration"
          label={t("ai.source.integration")}
          description={t("ai.source.integration.hint")}
          {...form.field("integration")}
        />
      )}
    </Card>
  );
}
