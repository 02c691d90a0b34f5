import { useQuery } from "@tanstack/react-query";
import { ConditionBuilder, isEmpty } from "@/conditions";
import { describeActionError } from "@/conversation/transcript/events";
import {
  Advanced,
  ChoiceField,
  CopyField,
  DurationField,
  type EditorProps,
  FieldRow,
  Hint,
  ResourceField,
  type Scope,
} from "@/forms";
import { t } from "@/i18n";
import { choicesOf } from "@/settings/policy/model";
import { policyQuery } from "@/settings/policy/queries";
import { Banner, Card, Checkbox, formatDateTime, LinkButton, Select, statusLabel, TextField } from "@/ui";
import { ActionEditor } from "../actions/ActionEditor";
import { missingFields, TRIGGERS, type Trigger, useRuleStats } from "./model";
import styles from "./Rules.module.css";

function CalendarField({ scope }: { scope: Scope<Extract<Trigger, { type: "elapsed" }>> }) {
  const calendars = useQuery(policyQuery).data?.policy.calendars;
  return (
    <ChoiceField
      label={t("automation.calendar")}
      isOptional
      placeholder={t("automation.calendar.none")}
      items={choicesOf(calendars ?? {})}
      {...scope.field("calendar")}
    />
  );
}

function TriggerFields({ scope }: { scope: Scope<Trigger> }) {
  const trigger = scope.value;
  // Narrowing a value does not narrow the scope around it.
  const of = <Narrowed extends Trigger>(_: Narrowed) => scope as unknown as Scope<Narrowed>;
  switch (trigger.type) {
    case "elapsed": {
      const items = (["customer_message", "agent_reply", "created", "status_change"] as const).map((id) => ({
        id,
        label: t(`automation.since.${id}`),
      }));
      return (
        <>
          <FieldRow>
            <DurationField
              key={trigger.calendar ? "business" : "all"}
              label={t("automation.duration")}
              units={trigger.calendar ? ["minute", "hour"] : ["minute", "hour", "day"]}
              {...of(trigger).field("after_ms")}
            />
            <Select label={t("automation.since")} items={items} {...of(trigger).field("since")} />
          </FieldRow>
          <CalendarField scope={of(trigger)} />
          <Hint>{t(trigger.calendar ? "automation.calendarHint" : "automation.elapsedHint")}</Hint>
        </>
      );
    }
    case "event":
      return (
        <>
          <FieldRow>
            <TextField
              label={t("automation.event.type")}
              placeholder="cart.abandoned"
              {...of(trigger).text("event_type")}
            />
            <TextField
              label={t("automation.event.source")}
              placeholder={t("automation.any")}
              {...of(trigger).text("source")}
            />
          </FieldRow>
          <CopyField
            label={t("automation.event.url")}
            value={`${location.origin}/v1/events`}
            description={t("automation.event.hint", { example: "{{ event_data_total }}" })}
          />
        </>
      );
    case "status_changed": {
      const items = (["open", "pending", "snoozed", "resolved"] as const).map((id) => ({ id, label: statusLabel(id) }));
      const status = of(trigger).field("status");
      return (
        <ChoiceField
          label={t("automation.newStatus")}
          isOptional
          placeholder={t("automation.any")}
          items={items}
          {...status}
          onChange={(id) => status.onChange(items.find((item) => item.id === id)?.id)}
        />
      );
    }
    case "tag_added":
      return <ResourceField kind="tag" label={t("inbox.filter.tag")} {...of(trigger).field("tag")} />;
    case "field_changed":
      return (
        <ResourceField kind="conversation_field" label={t("inbox.filter.field")} {...of(trigger).field("field")} />
      );
    default:
      return null;
  }
}

function LastFailure({ name }: { name: string }) {
  const failure = useRuleStats()?.get(name)?.last_failure;
  if (!failure) return null;
  const { at_ms, action, conversation, error } = failure;
  return (
    <Banner
      tone="warning"
      title={t("automation.lastFailure", { time: formatDateTime(at_ms) })}
      action={
        conversation && (
          <LinkButton size="sm" href={`/conversations/${conversation}`}>
            {t("automation.openConversation")}
          </LinkButton>
        )
      }
    >
      {describeActionError(action, error)}
    </Banner>
  );
}

/** The When, If and Then of a rule. */
export function RuleForm({ form, saved }: EditorProps<"automation_rule">) {
  const trigger = form.at("trigger");
  const conditions = form.at("conditions");
  const ignoreBefore = form.at("ignore_before_ms");
  const skippedBefore = trigger.value.type === "elapsed" && (ignoreBefore.value ?? saved?.resource.ignore_before_ms);
  return (
    <>
      {saved && <LastFailure name={saved.name} />}
      <Card>
        <TextField
          label={t("common.name")}
          placeholder={t("automation.rule.example")}
          isRequired
          autoFocus={!saved}
          maxLength={120}
          {...form.text("title")}
        />
        <Checkbox description={t("automation.enabledHint")} {...form.flag("enabled", true)}>
          {t("automation.enabled")}
        </Checkbox>
      </Card>
      <Card title={t("automation.when")}>
        <Select
          aria-label={t("automation.trigger")}
          items={Object.values(TRIGGERS).map(({ type }) => ({ id: type, label: t(`automation.trigger.${type}`) }))}
          isDisabled={!form.canEdit}
          value={trigger.value.type}
          onChange={(type) => type === trigger.value.type || trigger.set(TRIGGERS[type])}
        />
        <TriggerFields scope={trigger} />
        {typeof skippedBefore === "number" && (
          <Checkbox
            isDisabled={!form.canEdit}
            isSelected={ignoreBefore.value === skippedBefore}
            onChange={(isSkipped) => ignoreBefore.set(isSkipped ? skippedBefore : undefined)}
          >
            {t("automation.backlog.skipBefore", { time: formatDateTime(skippedBefore) })}
          </Checkbox>
        )}
      </Card>
      <Card title={t("automation.if")}>
        <ConditionBuilder
          usage="automation"
          omit={missingFields(trigger.value)}
          disabled={!form.canEdit}
          value={conditions.value}
          onChange={(next) => conditions.set(isEmpty(next) ? undefined : next)}
          errors={Object.fromEntries(conditions.errors.map(({ pointer, detail }) => [pointer, detail]))}
        />
        <Advanced defaultOpen={Boolean(form.value.expression)}>
          <TextField
            label={t("automation.expression")}
            description={t("automation.expressionHint")}
            placeholder="size(message) > 500"
            multiline
            rows={2}
            spellCheck="false"
            className={styles.expression}
            {...form.text("expression")}
          />
        </Advanced>
      </Card>
      <Card title={t("automation.then")}>
        <ActionEditor usage="rule" scope={form.at("actions")} />
      </Card>
    </>
  );
}
