import { ConditionBuilder, ConditionSummary, conditionErrors, isEmpty } from "@/conditions";
import { type EditorProps, ResourcePage } from "@/forms";
import { t } from "@/i18n";
import { Card, TextField } from "@/ui";

function SegmentFields({ form, saved }: EditorProps<"segment">) {
  const conditions = form.at("conditions");
  return (
    <>
      <Card>
        <TextField isRequired autoFocus={!saved} maxLength={120} label={t("common.name")} {...form.text("title")} />
      </Card>
      <Card title={t("widgets.segment.conditions")} description={t("widgets.segment.hint")}>
        <ConditionBuilder
          usage="segment"
          disabled={!form.canEdit}
          value={conditions.value}
          onChange={(next) => conditions.set(isEmpty(next) ? undefined : next)}
          errors={Object.fromEntries(conditions.errors.map(({ pointer, detail }) => [pointer, detail]))}
        />
      </Card>
    </>
  );
}

export function SegmentsPage() {
  return (
    <ResourcePage
      kind="segment"
      newLabel={t("widgets.segment.new")}
      titleOf={({ title }) => title}
      initial={{}}
      validate={({ conditions }) => conditionErrors(conditions, "/conditions")}
      deleteEffect={() => t("widgets.segment.delete")}
      columns={[
        {
          label: t("widgets.segment.conditions"),
          cell: ({ resource }) => (
            <ConditionSummary usage="segment" value={resource.conditions} empty={t("widgets.everyone")} />
          ),
        },
      ]}
    >
      {(editor) => <SegmentFields {...editor} />}
    </ResourcePage>
  );
}
