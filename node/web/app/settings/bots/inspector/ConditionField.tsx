import { Code, X } from "lucide-react";
import { useState } from "react";
import { Actions, ChoiceField, FieldGroup, type Scope } from "@/forms";
import { t } from "@/i18n";
import { IconButton, Select, TextField, ToggleIconButton } from "@/ui";
import { useEditor } from "../builder/store";
import { useChannelChoices } from "../DeploymentFields";
import {
  attribute,
  builtInSubjects,
  type Clause,
  type Condition,
  conditionExpression,
  operatorsOf,
  parseCondition,
  takesNumber,
  takesValue,
} from "../flow/expressions";
import { operatorLabel, subjectLabel } from "../flow/labels";
import { variablesOf } from "../flow/model";
import { AddButton } from "./fields";
import styles from "./Inspector.module.css";

function about(subject: string): Clause {
  const clause = { subject, operator: operatorsOf(subject)[0], value: "" };
  return takesNumber(clause) ? { ...clause, value: "1" } : clause;
}

function ValueField({ clause, onChange }: { clause: Clause; onChange: (value: string) => void }) {
  const { draft, canEdit } = useEditor();
  const channels = useChannelChoices();
  const { subject, operator, value } = clause;
  const label = t("bots.value");
  const buttons = draft.flow.steps.flatMap(({ choose }) =>
    choose?.save_to && attribute(choose.save_to) === subject ? choose.options.map((option) => option.value) : [],
  );
  const items = subject === "channel" ? channels : [...new Set(buttons)].map((id) => ({ id, label: id }));
  if (items.length && (operator === "is" || operator === "isNot")) {
    return (
      <ChoiceField
        label={label}
        isLabelHidden
        allowsCustom
        items={items}
        isDisabled={!canEdit}
        value={value}
        onChange={(id = "") => onChange(id)}
      />
    );
  }
  return (
    <TextField
      aria-label={label}
      placeholder={label}
      description={(operator === "contains" || operator === "lacks") && t("bots.caseSensitive")}
      isReadOnly={!canEdit}
      value={value}
      onChange={(text) => onChange(takesNumber(clause) ? text.normalize("NFKC").replace(/(?!^-\d)\D/g, "") : text)}
    />
  );
}

function ClauseFields({ clause, onChange }: { clause: Clause; onChange: (clause: Clause) => void }) {
  const { draft, canEdit } = useEditor();
  const subjects = new Set([
    ...builtInSubjects(draft.flow.voice),
    ...variablesOf(draft.flow).map(attribute),
    clause.subject,
  ]);
  function setOperator(operator: Clause["operator"]) {
    const next = { ...clause, operator };
    onChange(takesNumber(next) && !takesNumber(clause) ? { ...next, value: "1" } : next);
  }
  return (
    <div className={styles.stack}>
      <ChoiceField
        label={t("bots.subject")}
        isLabelHidden
        allowsCustom
        items={[...subjects].map((id) => ({ id, label: subjectLabel(id, draft.flow.voice) }))}
        isDisabled={!canEdit}
        value={clause.subject}
        onChange={(id = "") => onChange(about(subjects.has(id) ? id : attribute(id)))}
      />
      <div className={styles.row}>
        <Select
          aria-label={t("bots.operator")}
          items={operatorsOf(clause.subject).map((id) => ({ id, label: operatorLabel({ ...clause, operator: id }) }))}
          isDisabled={!canEdit}
          value={clause.operator}
          onChange={setOperator}
        />
        {takesValue(clause) && <ValueField clause={clause} onChange={(value) => onChange({ ...clause, value })} />}
      </div>
    </div>
  );
}

function Clauses({
  condition: { join, clauses },
  onChange,
}: {
  condition: Condition;
  onChange: (next: Condition) => void;
}) {
  const { canEdit } = useEditor();
  return clauses.map((clause, index) => (
    // biome-ignore lint/suspicious/noArrayIndexKey: a clause has no identity and no state of its own.
    <div key={index} className={styles.stack}>
      {index > 0 && (
        <Actions>
          <Select
            aria-label={t("bots.join")}
            size="sm"
            variant="ghost"
            items={[
              { id: "&&", label: t("bots.and").trim() },
              { id: "||", label: t("bots.or").trim() },
            ]}
            isDisabled={!canEdit}
            value={join}
            onChange={(join) => onChange({ join, clauses })}
          />
        </Actions>
      )}
      <div className={styles.row}>
        <ClauseFields clause={clause} onChange={(next) => onChange({ join, clauses: clauses.with(index, next) })} />
        {canEdit && clauses.length > 1 && (
          <IconButton
            icon={X}
            label={t("common.remove")}
            onPress={() => onChange({ join, clauses: clauses.toSpliced(index, 1) })}
          />
        )}
      </div>
    </div>
  ));
}

/** Edits a condition as a list of comparisons, or as CEL. */
export function ConditionField({ form }: { form: Scope<string> }) {
  const [wantsCode, setWantsCode] = useState(false);
  const parsed = parseCondition(form.value.trim() || "open");
  const condition = wantsCode ? undefined : parsed;
  const change = (next: Condition) => form.set(conditionExpression(next));
  function toggle(next: boolean) {
    setWantsCode(next);
    if (parsed && !form.value.trim()) change(parsed);
  }
  const action = (
    <ToggleIconButton
      size="sm"
      icon={Code}
      label={t("bots.expression")}
      isDisabled={!parsed}
      isSelected={!condition}
      onChange={toggle}
    />
  );
  return (
    <FieldGroup label={t("bots.if")} action={action} errorMessage={form.errors[0]?.detail}>
      {condition ? (
        <Clauses condition={condition} onChange={change} />
      ) : (
        <TextField
          aria-label={t("bots.if")}
          multiline
          isReadOnly={!form.canEdit}
          className={styles.code}
          value={form.value}
          onFocus={() => setWantsCode(true)}
          onChange={form.set}
        />
      )}
      {condition && form.canEdit && (
        <AddButton
          label={t("bots.clause.add")}
          onPress={() => change({ ...condition, clauses: [...condition.clauses, about("staffed")] })}
        />
      )}
    </FieldGroup>
  );
}
