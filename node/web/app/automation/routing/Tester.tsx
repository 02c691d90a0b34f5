import type { Schemas } from "@kaiwa/sdk";
import { useMutation } from "@tanstack/react-query";
import { useState } from "react";
import { useCompanyChoices } from "@/conditions/companies";
import { useFields } from "@/conditions/fields";
import { api, displayName, errorMessage, unwrap } from "@/data";
import {
  Actions,
  Advanced,
  ChoiceField,
  createScope,
  fieldProblems,
  Hint,
  inWorkspace,
  isEqual,
  ListField,
  TagsField,
} from "@/forms";
import { serverText, t } from "@/i18n";
import { nameOf, type Policy, usePolicyDraft } from "@/settings/policy";
import styles from "@/settings/policy/Policy.module.css";
import { TENANT } from "@/settings/policy/queries";
import { requireComplete } from "@/settings/policy/review";
import { parseAttribute, priorityName } from "@/settings/policy/setting";
import { Banner, Button, Card, Form, Properties, Property, TextField } from "@/ui";

type Sample = Omit<Schemas["RuleTestRequest"], "attributes" | "trusted" | "policy"> & {
  attributes?: string[];
  trusted?: string[];
};
const AGENTS_SHOWN = 20;

function parseLines(lines: string[] = []) {
  const pairs = lines.map((line) => line.split(/\s*=\s*(.*)/));
  return Object.fromEntries(pairs.map(([name = "", value = ""]) => [name, parseAttribute(value)]));
}

function availabilityText({ can_wait, open, staffed }: Schemas["Availability"]): string {
  if (!can_wait) return t("policy.test.rejected");
  if (!open) return t("policy.test.closed");
  return t(staffed ? "policy.test.staffed" : "policy.test.unstaffed");
}

function Outcome({ result, policy }: { result: Schemas["RuleTestResponse"]; policy: Policy }) {
  const { rule, queue, classification, agents, availability, failed } = result;
  const skills = classification.required
    ?.map(({ skill, level }) => `${displayName("skill", skill)} ≥ ${level}`)
    .join(", ");
  const eligible = agents.toSorted().slice(0, AGENTS_SHOWN).join(", ") + (agents.length > AGENTS_SHOWN ? ", …" : "");
  return (
    <>
      <Banner tone={rule ? "success" : "info"}>
        {rule ? t("policy.test.match", { name: rule }) : t("policy.test.fallback")}
      </Banner>
      <Properties>
        <Property label={t("policy.field.queue")}>{nameOf(policy.queues[queue ?? ""])}</Property>
        <Property label={t("policy.field.priority")}>{priorityName(classification.priority ?? 0)}</Property>
        {skills && <Property label={t("policy.field.required")}>{skills}</Property>}
        <Property label={t("policy.members")}>{eligible || t("common.none")}</Property>
      </Properties>
      {availability && <Hint>{availabilityText(availability)}</Hint>}
      {Object.entries(failed).map(([name, reason]) => (
        <Hint key={name}>{t("policy.test.failed", { name, reason: serverText(reason) })}</Hint>
      ))}
    </>
  );
}

/** Routes an imaginary conversation with the draft. */
export function Tester() {
  const { policy } = usePolicyDraft();
  const [value, update] = useState<Sample>({ channel: "web_chat" });
  const sample = createScope({ value, update, canEdit: true, errors: [] });
  const channels = useFields("routing").find(({ id }) => id === "channel")?.choices ?? [];
  const conditions = policy.rules.flatMap(({ conditions }) => [...(conditions?.all ?? []), ...(conditions?.any ?? [])]);
  const companies = useCompanyChoices([
    ...new Set(conditions.flatMap(({ field, values = [] }) => (field === "company" ? values : []))),
  ]);
  const request = { ...value, attributes: parseLines(value.attributes), trusted: parseLines(value.trusted), policy };
  const test = useMutation({
    async mutationFn(body: typeof request) {
      requireComplete(body.policy);
      return unwrap(api.POST(`${TENANT}/policy/try`, { ...inWorkspace(), body }));
    },
  });
  const isCurrent = isEqual(test.variables, request);
  return (
    <Card title={t("policy.test")} description={t("policy.test.hint")}>
      <Form onSubmit={() => test.mutate(request)}>
        <ChoiceField allowsCustom label={t("policy.test.channel")} items={channels} {...sample.field("channel")} />
        <TextField label={t("policy.test.subject")} {...sample.text("subject")} />
        <TextField label={t("policy.test.message")} {...sample.text("message")} />
        <Advanced title={t("policy.test.more")}>
          {companies.length > 0 && (
            <ChoiceField isOptional label={t("policy.test.company")} items={companies} {...sample.field("company")} />
          )}
          <TagsField allowsCustom label={t("policy.test.tags")} {...sample.field("tags")} />
          <ListField
            label={t("policy.test.attributes")}
            placeholder="topic = billing"
            {...sample.field("attributes")}
          />
          <ListField label={t("policy.test.trusted")} placeholder="vip = true" {...sample.field("trusted")} />
          <TextField label={t("policy.test.customer")} {...sample.text("customer")} />
        </Advanced>
        <Actions>
          <Button type="submit" isPending={test.isPending}>
            {t("policy.test.run")}
          </Button>
        </Actions>
      </Form>
      <div aria-live="polite" className={styles.stack}>
        {isCurrent && test.error && (
          <Banner tone="danger">{fieldProblems(test.error)[0]?.detail ?? errorMessage(test.error)}</Banner>
        )}
        {isCurrent && test.data && <Outcome result={test.data} policy={policy} />}
      </div>
    </Card>
  );
}
