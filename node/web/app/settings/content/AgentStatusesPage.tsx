import { statusName } from "@/agent/status";
import { attempt } from "@/conversation/operations";
import { useDirectory } from "@/data";
import { changeResources, ResourcePage, useCanWrite, useResourceList } from "@/forms";
import { t } from "@/i18n";
import { Banner, Button, Card, TextField } from "@/ui";
import { descriptionColumn } from "./columns";

/** The first custom status replaces the built-in ones, so this offers to copy them. */
function BuiltInStatuses() {
  const names = useDirectory().data?.statuses.map(({ name }) => name);
  const custom = useResourceList("agent_status").data;
  const canWrite = useCanWrite("agent_status");
  if (!names || custom?.length !== 0) return null;
  const copy = () => changeResources(names.map((name) => ({ kind: "agent_status", name, resource: {} })));
  const action = canWrite && (
    <Button size="sm" onPress={() => attempt(copy)}>
      {t("resources.agentStatus.keep")}
    </Button>
  );
  return (
    <Banner tone="info" action={action}>
      {t("resources.agentStatus.builtIn", {
        names: names.map((reason) => statusName({ state: "away", reason })).join(", "),
      })}
    </Banner>
  );
}

export function AgentStatusesPage() {
  return (
    <ResourcePage
      kind="agent_status"
      newLabel={t("resources.agentStatus.new")}
      initial={{}}
      above={<BuiltInStatuses />}
      columns={[descriptionColumn()]}
      deleteEffect={() => t("resources.agentStatus.delete")}
    >
      {({ form, nameField }) => (
        <Card>
          <BuiltInStatuses />
          {nameField}
          <TextField label={t("schema.description")} {...form.text("description")} />
        </Card>
      )}
    </ResourcePage>
  );
}
