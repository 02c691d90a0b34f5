import { useConditionDescriber } from "@/conditions";
import { useCanInAllQueues } from "@/data";
import { ResourcePage, useResourceList, useSettingNames } from "@/forms";
import { t } from "@/i18n";
import { formatDateTime } from "@/ui";
import { numberActions, useActionText } from "../actions/model";
import { DryRun } from "./DryRun";
import { ruleErrors, TRIGGERS, triggerText } from "./model";
import { RuleForm } from "./RuleForm";
import { RuleList } from "./RuleList";
import { ruleTemplates } from "./templates";
import { useBacklogReview } from "./useBacklogReview";

export function RulesPage() {
  const rules = (useResourceList("automation_rule").data ?? []).map(({ resource }) => resource);
  const canTest = useCanInAllQueues("conversations:read");
  const actionText = useActionText(useSettingNames());
  const conditionText = useConditionDescriber(rules.map(({ conditions }) => conditions));
  const [dialog, review] = useBacklogReview();
  const page = (
    <ResourcePage
      kind="automation_rule"
      newLabel={t("automation.rule.new")}
      list={<RuleList />}
      titleOf={({ title }) => title}
      validate={ruleErrors}
      review={review}
      initial={(search) => ({
        trigger: TRIGGERS.conversation_created,
        actions: [],
        ...ruleTemplates().find(({ id }) => id === search.get("template"))?.rule,
        position: Math.max(-1, ...rules.map(({ position = 0 }) => position)) + 1,
      })}
      deleteEffect={() => t("automation.rule.delete")}
      describe={(rule) => [
        [t("common.name"), rule.title],
        [t("automation.enabled"), t(rule.enabled === false ? "common.no" : "common.yes")],
        [t("automation.order"), String((rule.position ?? 0) + 1)],
        [t("automation.when"), triggerText(rule.trigger)],
        [t("automation.backlog.skipped"), rule.ignore_before_ms ? formatDateTime(rule.ignore_before_ms) : ""],
        [t("automation.if"), conditionText(rule.conditions)],
        [t("automation.expression"), rule.expression ?? ""],
        ...numberActions(rule.actions.map(actionText)),
      ]}
      aside={({ form }) => canTest && <DryRun rule={form.value} />}
    >
      {(props) => <RuleForm {...props} />}
    </ResourcePage>
  );
  return (
    <>
      {page}
      {dialog}
    </>
  );
}
