import { displayName } from "@/data";
import {
  Advanced,
  DurationField,
  FieldRow,
  Hint,
  LocalizedField,
  NumberField,
  type Scope,
  useResourceList,
} from "@/forms";
import { t } from "@/i18n";
import { Card, Checkbox, LinkButton } from "@/ui";
import styles from "../Ai.module.css";
import { type Agent, useUsage } from "./queries";
import { ApprovalBadge } from "./ToolsPage";

export const AGENT_DEFAULTS = { deadline_ms: 30_000, tokens_per_conversation: 50_000, tokens_per_day: 5_000_000 };

export function ToolsCard({ form }: { form: Scope<Agent> }) {
  const tools = useResourceList("ai_tool").data;
  const chosen = form.value.tools ?? [];
  // A draft can still name a tool that has been deleted.
  const names = new Set([...(tools ?? []).map(({ name }) => name), ...chosen]);
  return (
    <Card
      title={t("ai.tools")}
      description={t("ai.tools.hint")}
      action={
        <LinkButton size="sm" href="/settings/ai-tools">
          {t("ai.tools.manage")}
        </LinkButton>
      }
    >
      {tools && !names.size && <Hint>{t("ai.tools.none")}</Hint>}
      {[...names].map((name) => {
        const tool = tools?.find((one) => one.name === name)?.resource;
        return (
          <div key={name} className={styles.row}>
            <Checkbox
              description={tool?.description}
              isDisabled={!form.canEdit}
              isSelected={chosen.includes(name)}
              onChange={(isOn) =>
                form.patch({ tools: isOn ? [...chosen, name] : chosen.filter((other) => other !== name) })
              }
            >
              {displayName("ai_tool", name)}
            </Checkbox>
            {tool && <ApprovalBadge tool={tool} />}
          </div>
        );
      })}
    </Card>
  );
}

/** `published` is the name of the stored resource, if there is one. */
export function MessagesAndLimits({ form, published }: { form: Scope<Agent>; published: string | undefined }) {
  const used = useUsage(published);
  return (
    <>
      <Card title={t("ai.limits")} description={t("ai.limits.hint")}>
        <DurationField
          label={t("ai.limits.deadline")}
          units={["second", "minute"]}
          defaultMs={AGENT_DEFAULTS.deadline_ms}
          {...form.field("deadline_ms")}
        />
        <FieldRow>
          <NumberField
            isRequired
            min={1}
            label={t("ai.limits.conversation")}
            {...form.field("tokens_per_conversation")}
          />
          <NumberField
            isRequired
            min={1}
            label={t("ai.limits.day")}
            description={used !== undefined && t("ai.limits.used", { count: used })}
            {...form.field("tokens_per_day")}
          />
        </FieldRow>
      </Card>
      <Advanced title={t("ai.messages")}>
        <LocalizedField label={t("ai.greeting")} placeholder={t("ai.messages.default")} {...form.field("greeting")} />
        <LocalizedField
          label={t("ai.handoffMessage")}
          placeholder={t("ai.messages.default")}
          {...form.field("handoff_message")}
        />
      </Advanced>
    </>
  );
}
