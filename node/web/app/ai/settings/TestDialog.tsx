import { useState } from "react";
import { namedChoices } from "@/data";
import { ChoiceField, createScope, FieldRow, ResourceField, useResourceList } from "@/forms";
import { t } from "@/i18n";
import { Button, Dialog, Select, TextField } from "@/ui";
import styles from "../Ai.module.css";
import { Fold } from "../Turn";
import type { Agent, TestCase } from "./queries";
import { detailLabel } from "./ToolParameters";

type Contact = Record<string, string>;
const OUTCOMES = ["answer", "question", "action", "handoff"] as const;

/** The verified details that the agent's tools need, for a test as a signed-in customer. */
export function ContactFields({
  agent,
  value = {},
  onChange,
}: {
  agent: Agent;
  value?: Contact;
  onChange: (value: Contact) => void;
}) {
  const tools = useResourceList("ai_tool").data?.filter(({ name }) => agent.tools?.includes(name)) ?? [];
  const needed = tools.flatMap(({ resource }) =>
    resource.integration
      ? ["email", "id", "phone"]
      : (resource.parameters ?? []).flatMap((one) => one.from_contact ?? []),
  );
  const form = createScope({ value, canEdit: true, errors: [], update: (change) => onChange(change(value)) });
  if (!needed.length) return null;
  return (
    <Fold
      summary={
        <span className={styles.muted}>
          {t("ai.test.as", { name: Object.values(value)[0] ?? t("ai.test.anonymous") })}
        </span>
      }
    >
      {[...new Set(needed)].map((path) => (
        <TextField key={path} label={detailLabel(path)} {...form.text(path)} />
      ))}
    </Fold>
  );
}

interface TestDialogProps {
  agent: Agent;
  initial: TestCase;
  onSave: (test: TestCase) => void;
  onClose: () => void;
}

export function TestDialog({ agent, initial, onSave, onClose }: TestDialogProps) {
  const [value, update] = useState(initial);
  const form = createScope({ value, canEdit: true, errors: [], update });
  const optional = { isOptional: true, placeholder: t("ai.test.any") };
  return (
    <Dialog
      isOpen
      title={t("ai.test")}
      onOpenChange={onClose}
      onSubmit={() => {
        onSave(value);
        onClose();
      }}
      footer={
        <>
          <Button slot="close">{t("common.cancel")}</Button>
          <Button type="submit" variant="primary">
            {t("common.done")}
          </Button>
        </>
      }
    >
      <TextField
        autoFocus
        isRequired
        multiline
        rows={2}
        maxLength={2000}
        label={t("ai.test.question")}
        {...form.text("question")}
      />
      <ContactFields agent={agent} value={value.contact} onChange={(contact) => form.patch({ contact })} />
      <Select<string>
        label={t("ai.expect.outcome")}
        items={[
          { id: "any", label: t("ai.test.any") },
          ...OUTCOMES.map((id) => ({ id, label: t(`ai.outcome.${id}`) })),
        ]}
        value={value.outcome ?? "any"}
        onChange={(id) => form.patch({ outcome: OUTCOMES.find((one) => one === id) })}
      />
      <FieldRow>
        <ResourceField kind="article" label={t("ai.expect.article")} {...optional} {...form.field("article")} />
        <ChoiceField
          label={t("ai.expect.tool")}
          items={namedChoices("ai_tool", agent.tools)}
          {...optional}
          {...form.field("tool")}
        />
      </FieldRow>
      <TextField label={t("ai.expect.contains")} maxLength={200} {...form.text("contains")} />
    </Dialog>
  );
}
