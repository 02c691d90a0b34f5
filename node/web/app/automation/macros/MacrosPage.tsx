import { Excerpt, ResourcePage, useSettingNames, useUsage } from "@/forms";
import { t } from "@/i18n";
import { Card, TextField } from "@/ui";
import { ActionEditor } from "../actions/ActionEditor";
import { actionErrors, numberActions, useActionText } from "../actions/model";

export function MacrosPage() {
  const actionText = useActionText(useSettingNames());
  const usage = useUsage("macro");
  return (
    <ResourcePage
      kind="macro"
      newLabel={t("automation.macro.new")}
      emptyHint={t("automation.macro.empty")}
      initial={{ actions: [] }}
      titleOf={({ title }) => title}
      validate={actionErrors}
      deleteEffect={() => t("automation.macro.delete")}
      describe={({ title, actions }) => [[t("common.name"), title], ...numberActions(actions.map(actionText))]}
      columns={[
        {
          label: t("automation.actions"),
          cell: ({ resource }) => <Excerpt>{resource.actions.map(actionText).join(" · ")}</Excerpt>,
        },
        ...usage.columns,
      ]}
      sort={usage.sort}
    >
      {({ form, saved }) => (
        <>
          <Card>
            <TextField
              label={t("common.name")}
              placeholder={t("automation.macro.example")}
              isRequired
              autoFocus={!saved}
              maxLength={120}
              {...form.text("title")}
            />
          </Card>
          <Card title={t("automation.actions")} description={t("automation.macro.actionsHint")}>
            <ActionEditor usage="macro" scope={form.at("actions")} />
          </Card>
        </>
      )}
    </ResourcePage>
  );
}
