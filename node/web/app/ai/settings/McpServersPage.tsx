import {
  Excerpt,
  editPath,
  Hint,
  type Item,
  OAuthClientFields,
  ResourcePage,
  SecretField,
  useResourceList,
} from "@/forms";
import { serverText, t } from "@/i18n";
import { Banner, Button, Card, LinkButton, SkeletonRows, TextField } from "@/ui";
import styles from "../Ai.module.css";
import { useMcpTools } from "./queries";

function OfferedTools({ server }: { server: Item<"mcp_server"> }) {
  const { data, error, isPending, refetch } = useMcpTools(server.name, server.version);
  const added = useResourceList("ai_tool").data?.filter(({ resource }) => resource.mcp?.server === server.name);
  return (
    <Card title={t("ai.tools")} description={t("ai.mcp.tools.hint")}>
      {isPending && <SkeletonRows count={2} />}
      {error && (
        <Banner
          tone="danger"
          title={t("ai.provider.failed")}
          action={
            <Button size="sm" onPress={() => refetch()}>
              {t("common.retry")}
            </Button>
          }
        >
          {serverText(error.message)}
        </Banner>
      )}
      {data?.length === 0 && <Hint>{t("ai.mcp.none")}</Hint>}
      <ul className={styles.list}>
        {data?.map(({ name, description, unsupported }) => {
          const tool = added?.find(({ resource }) => resource.mcp?.tool === name);
          const href = tool
            ? editPath("/settings/ai-tools", tool.name)
            : `/settings/ai-tools/new?${new URLSearchParams({ server: server.name, name })}`;
          return (
            <li key={name}>
              <div>
                <strong>{name}</strong>
                <p className={styles.muted}>
                  {unsupported.length ? t("ai.mcp.unsupported", { names: unsupported.join(", ") }) : description}
                </p>
              </div>
              {!unsupported.length && (
                <LinkButton size="sm" href={href}>
                  {t(tool ? "common.edit" : "common.add")}
                </LinkButton>
              )}
            </li>
          );
        })}
      </ul>
    </Card>
  );
}

export function McpServersPage() {
  return (
    <ResourcePage
      kind="mcp_server"
      stayOnCreate
      newLabel={t("ai.mcp.new")}
      initial={{}}
      columns={[{ label: t("schema.url"), cell: ({ resource }) => <Excerpt>{resource.url}</Excerpt> }]}
      deleteEffect={() => t("ai.mcp.delete")}
      footer={({ saved, form }) => saved && form.canEdit && <OfferedTools server={saved} />}
    >
      {({ form, nameField }) => (
        <Card>
          {nameField}
          <TextField
            isRequired
            type="url"
            label={t("schema.url")}
            description={t("ai.mcp.url.hint")}
            placeholder="https://shop.example/mcp"
            {...form.text("url")}
          />
          {!form.value.oauth && <SecretField label={t("ai.bearer")} {...form.field("key")} />}
          <OAuthClientFields form={form.at("oauth")} onEnable={() => form.patch({ key: undefined })} />
        </Card>
      )}
    </ResourcePage>
  );
}
