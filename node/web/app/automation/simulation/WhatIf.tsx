import { Trash2 } from "lucide-react";
import { Fragment, useState } from "react";
import { ChoiceField } from "@/forms";
import { t } from "@/i18n";
import { ScheduleFields } from "@/settings/hours/ScheduleFields";
import { subjectAt, subjectsOf, usePolicyDraft } from "@/settings/policy";
import { Changes } from "@/settings/policy/Changes";
import { ROUTING } from "@/settings/policy/definitions";
import { setDraft } from "@/settings/policy/draft";
import { controlsOf } from "@/settings/policy/setting";
import { QueueFields } from "@/settings/queues/QueueFields";
import { Button, Card, Dialog } from "@/ui";
import { FallbackFields, NEW_RULE, RuleFields } from "../routing/RuleFields";
import { RuleList } from "../routing/RuleList";

/** Edits the draft without leaving the simulation. A supervisor can do this too, but cannot publish the result. */
export function WhatIf() {
  const { policy, saved, form, update, isDirty } = usePolicyDraft({ isSandbox: true });
  const [pointer, setPointer] = useState("");
  const subjects = subjectsOf(policy).filter(({ part }) => part !== "skills" && part !== "slas");
  const { part, key = "", title = t("policy.order.rules") } = subjectAt(subjects, pointer) ?? {};
  const routing = controlsOf(ROUTING, form.at("routing"), policy);
  const items = [
    ...subjects.map(({ part, key, title }) => ({ id: `/${part}/${key}`, label: title })),
    { id: "order", label: t("policy.order.rules") },
    { id: "new", label: t("policy.rule.new") },
  ];
  function open(id = "") {
    if (id === "new") update(({ rules }) => rules.push(NEW_RULE));
    setPointer(id === "new" ? `/rules/${policy.rules.length}` : id);
  }
  function deleteRule() {
    update(({ rules }) => rules.splice(Number(key), 1));
    open();
  }
  const footer = (
    <>
      {part === "rules" && (
        <Button icon={Trash2} onPress={deleteRule}>
          {t("common.delete")}
        </Button>
      )}
      <Button type="submit" variant="primary">
        {t("common.done")}
      </Button>
    </>
  );
  return (
    <Card
      title={t("policy.simulation.whatIf")}
      description={t("policy.simulation.whatIf.hint")}
      action={
        isDirty && (
          <Button size="sm" onPress={() => setDraft(undefined)}>
            {t("policy.simulation.reset")}
          </Button>
        )
      }
    >
      <ChoiceField
        isLabelHidden
        label={t("policy.simulation.edit")}
        placeholder={t("policy.simulation.edit")}
        items={items}
        value={undefined}
        onChange={open}
      />
      {isDirty && <Changes before={saved} after={policy} />}
      {pointer && (
        <Dialog isOpen size="lg" title={title} footer={footer} onOpenChange={() => open()} onSubmit={() => open()}>
          {part === "queues" && <QueueFields form={form} id={key} />}
          {part === "calendars" && <ScheduleFields form={form} saved={saved} id={key} />}
          {part === "rules" && <RuleFields form={form} index={Number(key)} />}
          {part === "fallback" && <FallbackFields form={form} />}
          {part === "routing" &&
            (["cross_queue", "batch_max", "time_zone"] as const).map((key) => (
              <Fragment key={key}>{routing(key)}</Fragment>
            ))}
          {pointer === "order" && <RuleList form={form} />}
        </Dialog>
      )}
    </Card>
  );
}
