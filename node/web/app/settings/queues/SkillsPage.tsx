import { Plus } from "lucide-react";
import { useState } from "react";
import { namedChoices, useNames } from "@/data";
import { Excerpt, Hint, ItemTable, usePageLocation } from "@/forms";
import { t } from "@/i18n";
import { Button, Dialog, EmptyState, TextField } from "@/ui";
import { DeleteMenu, PolicyPage, usePolicyDraft, usersOf } from "../policy";
import { useAgents } from "../policy/queries";
import { nameError } from "../policy/review";

function NewSkillDialog({ onClose }: { onClose: () => void }) {
  const { form, policy } = usePolicyDraft();
  const [name, setName] = useState("");
  const [description, setDescription] = useState("");
  const footer = (
    <>
      <Button slot="close">{t("common.cancel")}</Button>
      <Button type="submit" variant="primary">
        {t("common.add")}
      </Button>
    </>
  );
  function add() {
    form.at("skills").at(name.trim()).set(description);
    onClose();
  }
  return (
    <Dialog isOpen size="sm" title={t("policy.skill.new")} footer={footer} onOpenChange={onClose} onSubmit={add}>
      <TextField
        autoFocus
        label={t("common.name")}
        validate={(name) => nameError(name, Object.hasOwn(policy.skills, name.trim()))}
        value={name}
        onChange={setName}
      />
      <TextField label={t("policy.skill.description")} value={description} onChange={setDescription} />
    </Dialog>
  );
}

export function SkillsPage() {
  const { title, icon } = usePageLocation();
  const { policy, form, update, canEdit } = usePolicyDraft();
  const agents = useAgents() ?? [];
  const { displayName } = useNames();
  const labelOf = (skill: string) => displayName("skill", skill);
  const skills = Object.keys(policy.skills);
  const [isAdding, setAdding] = useState(false);
  const holders = (skill: string) => agents.flatMap(({ settings }) => (settings.skills?.[skill] ? settings.name : []));
  const description = (skill: string) =>
    canEdit ? (
      <TextField
        size="sm"
        aria-label={`${t("policy.skill.description")}: ${labelOf(skill)}`}
        value={policy.skills[skill]}
        onChange={form.at("skills").at(skill).set}
      />
    ) : (
      policy.skills[skill]
    );
  const menu = (skill: string) =>
    canEdit && (
      <DeleteMenu
        name={labelOf(skill)}
        rename={{ kind: "skill", name: skill, value: labelOf(skill), others: skills.map((name) => ({ name })) }}
        effect={t("policy.skill.delete")}
        target={{ kind: "skill", name: skill }}
        usedBy={usersOf(policy, { skill })}
        onDelete={() => update(({ skills }) => delete skills[skill])}
      />
    );
  return (
    <PolicyPage
      actions={
        canEdit && (
          <Button variant="primary" icon={Plus} onPress={() => setAdding(true)}>
            {t("policy.skill.new")}
          </Button>
        )
      }
    >
      <ItemTable
        label={title}
        items={namedChoices("skill", skills).map(({ id }) => id)}
        rowKey={String}
        searchText={labelOf}
        empty={<EmptyState icon={icon} title={t("policy.skill.empty")} description={t("policy.skill.empty.hint")} />}
        columns={[
          { label: t("common.name"), cell: labelOf },
          { label: t("policy.skill.description"), cell: description },
          {
            label: t("policy.members"),
            cell: (skill) => <Excerpt>{holders(skill).join(", ") || "—"}</Excerpt>,
            isSecondary: true,
          },
          { label: "", cell: menu, isCompact: true },
        ]}
      />
      <Hint>{t("policy.skill.next")}</Hint>
      {isAdding && <NewSkillDialog onClose={() => setAdding(false)} />}
    </PolicyPage>
  );
}
