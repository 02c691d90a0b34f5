import { Braces } from "lucide-react";
import { useRef } from "react";
import { findTemplate, renderText } from "@/composer/templates/model";
import { useTemplates } from "@/composer/templates/queries";
import { TemplateEditor } from "@/composer/templates/TemplateEditor";
import { attempt } from "@/conversation/operations";
import { useChannelAccounts } from "@/conversation/queries";
import { displayName, namedChoices, useCan, useDirectory, useResources } from "@/data";
import {
  AgentField,
  ChoiceField,
  ChoicesField,
  changeResources,
  DurationField,
  FieldGroup,
  FieldRow,
  NumberField,
  QueueField,
  type Scope,
  TagsField,
  TeamField,
  useResourceList,
} from "@/forms";
import { t } from "@/i18n";
import {
  Button,
  Checkbox,
  channelLabel,
  Picker,
  PRIORITIES,
  PriorityIcon,
  priorityLabel,
  Select,
  statusLabel,
  TextField,
} from "@/ui";
import styles from "./Actions.module.css";
import type { Action, ActionOf, ActionType } from "./model";

type Props<Type extends ActionType> = { scope: Scope<ActionOf<Type>> };

/** A message template, with a menu that inserts a variable at the cursor. */
function TemplateField({ label, ...binding }: { label: string } & ReturnType<Scope<Action>["text"]>) {
  const root = useRef<HTMLDivElement>(null);
  const variablesOf = (prefix: "field" | "contact", section: string, fields: { name: string }[] = []) =>
    fields.map(({ name }) => ({
      id: `${prefix}_${name.replace(/[^\p{L}\p{N}]/gu, "_")}`,
      label: displayName(prefix === "field" ? "conversation_field" : "customer_field", name),
      section,
    }));
  const variables = [
    ...(["customer", "customer_first_name"] as const).map((name) => ({
      id: `${name} | default("${t("automation.variable.anonymous")}")`,
      label: t(`automation.variable.${name}`),
    })),
    ...(["agent", "agent_first_name", "number", "subject"] as const).map((id) => ({
      id,
      label: t(`automation.variable.${id}`),
    })),
    ...variablesOf("field", t("settings.page.conversation-fields"), useResources("conversation_field").data),
    ...variablesOf("contact", t("settings.page.contact-fields"), useResources("customer_field").data),
  ];
  function insert(variable: string) {
    const input = root.current?.querySelector("textarea");
    if (!input) return;
    input.setRangeText(`{{ ${variable} }}`, input.selectionStart, input.selectionEnd, "end");
    binding.onChange(input.value);
  }
  return (
    <div ref={root} className={styles.template}>
      <TextField aria-label={label} placeholder={label} multiline maxLength={8000} {...binding} />
      {!binding.isReadOnly && (
        <Picker label={t("automation.variable.insert")} items={variables} onSelect={insert}>
          <Button size="sm" variant="ghost" icon={Braces}>
            {t("automation.variable.insert")}
          </Button>
        </Picker>
      )}
    </div>
  );
}

function SetField({ scope }: Props<"set_field">) {
  const fields = useResources("conversation_field").data ?? [];
  const { type, choices = [] } = fields.find(({ name }) => name === scope.value.field)?.resource ?? {};
  const { value, onChange, ...state } = scope.field("value");
  const shared = {
    ...state,
    label: t("automation.value"),
    isLabelHidden: true,
    placeholder: t("automation.clearField"),
  };
  function control() {
    if (type === "number")
      return (
        <NumberField {...shared} step="any" value={typeof value === "number" ? value : undefined} onChange={onChange} />
      );
    if (type === "bool") {
      const items = [
        { id: "true", label: t("common.yes") },
        { id: "false", label: t("common.no") },
      ];
      return (
        <ChoiceField
          {...shared}
          isOptional
          items={items}
          value={value?.toString()}
          onChange={(id) => onChange(id && id === "true")}
        />
      );
    }
    if (choices.length === 0)
      return <TextField aria-label={shared.label} placeholder={shared.placeholder} {...scope.text("value")} />;
    return (
      <ChoiceField
        {...shared}
        isOptional
        items={choices.map((id) => ({ id, label: id }))}
        value={value?.toString()}
        onChange={onChange}
      />
    );
  }
  return (
    <FieldRow>
      <ChoiceField
        label={t("inbox.filter.field")}
        isLabelHidden
        items={namedChoices("conversation_field", fields)}
        {...scope.field("field")}
        onChange={(field = "") => scope.set({ type: "set_field", field })}
      />
      {scope.value.field && control()}
    </FieldRow>
  );
}

function StartConversation({ scope }: Props<"start_conversation">) {
  const accounts = useChannelAccounts().data ?? [];
  const consents = (useResources("customer_field").data ?? []).filter(({ resource }) => resource.type === "bool");
  const templates = useTemplates(scope.value.account);
  return (
    <>
      <FieldRow>
        <ChoiceField
          label={t("automation.start.account")}
          items={accounts.map(({ name, channel }) => ({
            id: name,
            label: displayName("channel", name),
            description: channelLabel(channel),
          }))}
          {...scope.field("account")}
          onChange={(account) => account !== scope.value.account && scope.patch({ account, template: undefined })}
        />
        <QueueField label={t("automation.start.queue")} {...scope.field("queue")} />
      </FieldRow>
      <TextField label={t("automation.variable.subject")} maxLength={200} {...scope.text("subject")} />
      {templates.isSupported || scope.value.template ? (
        <TemplateEditor
          allowsVariables
          templates={templates}
          {...scope.field("template")}
          errorMessage={[...scope.at("template").errors, ...scope.at("text").errors][0]?.detail}
          onChange={(template) => {
            // The transcript shows `text`.
            const source = findTemplate(templates.list, template);
            scope.patch({ template, text: source ? renderText(source, template?.values) : "" });
          }}
        />
      ) : (
        <FieldGroup label={t("automation.message")}>
          <TemplateField label={t("automation.message")} {...scope.text("text")} />
        </FieldGroup>
      )}
      <ChoiceField
        label={t("automation.start.consent")}
        description={t("automation.start.consentHint")}
        isOptional
        items={namedChoices("customer_field", consents)}
        {...scope.field("consent_field")}
      />
      <Checkbox description={t("automation.start.openHint")} {...scope.flag("open")}>
        {t("automation.start.open")}
      </Checkbox>
    </>
  );
}

function CallWebhook({ scope }: Props<"call_webhook">) {
  const webhooks = useResourceList("webhook", { enabled: useCan("settings:read") }).data ?? [];
  return (
    <ChoiceField
      label={t("automation.webhook")}
      isLabelHidden
      description={t("automation.webhookHint")}
      items={namedChoices("webhook", webhooks)}
      {...scope.field("webhook")}
    />
  );
}

function Notify({ scope }: Props<"notify">) {
  const directory = useDirectory().data;
  type Recipient = ActionOf<"notify">["recipients"][number];
  const idOf = (recipient: Recipient) =>
    `${recipient.type}:${"agent" in recipient ? recipient.agent : "team" in recipient ? recipient.team : ""}`;
  const choice = (recipient: Recipient, label: string, section?: string) => ({
    id: idOf(recipient),
    label,
    section,
    recipient,
  });
  const items = [
    ...(["assignee", "queue_members", "supervisors"] as const).map((type) =>
      choice({ type }, t(`automation.notify.${type}`)),
    ),
    ...(directory?.teams ?? []).map(({ name }) =>
      choice({ type: "team", team: name }, displayName("team", name), t("automation.notify.teams")),
    ),
    ...(directory?.agents ?? [])
      .filter(({ bot }) => !bot)
      .map(({ agent, name }) => choice({ type: "agent", agent }, name, t("automation.notify.people"))),
  ];
  const { value, onChange, ...binding } = scope.field("recipients");
  const known = [...value, ...items.map(({ recipient }) => recipient)];
  return (
    <>
      <ChoicesField
        label={t("automation.notify.recipients")}
        description={t("automation.notify.recipientsHint")}
        items={items}
        {...binding}
        value={value.map(idOf)}
        onChange={(ids) => onChange(ids.flatMap((id) => known.find((recipient) => idOf(recipient) === id) ?? []))}
      />
      <TextField label={t("automation.notify.message")} maxLength={200} {...scope.text("message")} />
    </>
  );
}

function Tags({ scope }: Props<"add_tags" | "remove_tags">) {
  const tags = useResources("tag").data;
  const canCreate = useCan("content:write") && scope.value.type === "add_tags";
  const binding = scope.field("tags");
  /** A typed tag is created at once, because an action can add only tags that exist. */
  async function change(next: string[]) {
    const name = next.find((tag) => !binding.value.includes(tag) && !tags?.some((known) => known.name === tag));
    if (name) await changeResources([{ kind: "tag", name, resource: {}, expected_version: 0 }]);
    binding.onChange(next);
  }
  return (
    <TagsField
      label={t("automation.tags")}
      isLabelHidden
      allowsCustom={canCreate}
      placeholder={tags?.length === 0 && canCreate ? t("automation.newTag") : undefined}
      {...binding}
      onChange={(next) => attempt(() => change(next))}
    />
  );
}

/** The settings of one action. */
export function ActionFields({ scope }: { scope: Scope<Action> }) {
  const action = scope.value;
  // Narrowing a value does not narrow the scope around it.
  const of = <Narrowed extends Action>(_: Narrowed) => scope as unknown as Scope<Narrowed>;
  switch (action.type) {
    case "reply":
      return <TemplateField label={t("automation.message")} {...of(action).text("text")} />;
    case "add_note":
      return <TemplateField label={t("automation.note")} {...of(action).text("text")} />;
    case "add_tags":
    case "remove_tags":
      return <Tags scope={of(action)} />;
    case "set_priority": {
      const items = [...new Set([...PRIORITIES, action.priority])].map((id) => ({
        id,
        label: priorityLabel(id),
        leading: <PriorityIcon priority={id} />,
      }));
      return <Select aria-label={t("inbox.filter.priority")} items={items} {...of(action).field("priority")} />;
    }
    case "set_status": {
      const items = (["open", "pending", "resolved"] as const).map((id) => ({ id, label: statusLabel(id) }));
      return <Select aria-label={t("inbox.filter.status")} items={items} {...of(action).field("status")} />;
    }
    case "snooze":
      return (
        <DurationField
          label={t("automation.duration")}
          isLabelHidden
          units={["minute", "hour", "day"]}
          {...of(action).field("duration_ms")}
        />
      );
    case "set_field":
      return <SetField scope={of(action)} />;
    case "assign_agent":
      return <AgentField label={t("inbox.filter.assignee")} isLabelHidden {...of(action).field("agent")} />;
    case "assign_team":
      return <TeamField label={t("inbox.filter.team")} isLabelHidden {...of(action).field("team")} />;
    case "move_to_queue":
      return <QueueField label={t("inbox.filter.queue")} isLabelHidden {...of(action).field("queue")} />;
    case "start_conversation":
      return <StartConversation scope={of(action)} />;
    case "notify":
      return <Notify scope={of(action)} />;
    case "call_webhook":
      return <CallWebhook scope={of(action)} />;
    default:
      return null;
  }
}
