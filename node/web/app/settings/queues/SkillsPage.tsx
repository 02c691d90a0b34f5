import { Plus } from "lucide-react";
import { useState } from "react";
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
        description={t("policy.skill.name.hint")}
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
  const [isAdding, setAdding] = useState(false);
  const holders = (skill: string) => agents.flatMap(({ settings }) => (settings.skills?.[skill] ? settings.name : []));
  const description = (skill: string) =>
    canEdit ? (
      <TextField
        size="sm"
        aria-label={`${t("policy.skill.description")}: ${skill}`}
        value={policy.skills[skill]}
        onChange={form.at("skills").at(skill).set}
      />
    ) : (
      policy.skills[skill]
    );
  const menu = (skill: string) =>
    canEdit && (
      <DeleteMenu
        name={skill}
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
        items={Object.keys(policy.skills).sort()}
        rowKey={String}
        searchText={String}
        empty={<EmptyState icon={icon} title={t("policy.skill.empty")} description={t("policy.skill.empty.hint")} />}
        columns={[
          { label: t("common.name"), cell: String },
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
