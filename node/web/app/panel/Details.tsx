import type { Conversation, ConversationUpdate } from "@kaiwa/sdk";
import { CircleDashed, Layers, Plus, TagIcon, UsersRound } from "lucide-react";
import { useState } from "react";
import { VerificationMark } from "@/contacts/VerificationMark";
import { accessTo } from "@/conversation/access";
import { updateWithUndo } from "@/conversation/operations";
import { AssigneePicker, TagPicker } from "@/conversation/pickers";
import {
  displayName,
  errorMessage,
  namedChoices,
  nextStep,
  useDirectory,
  useNames,
  useResources,
  useSession,
} from "@/data";
import { t } from "@/i18n";
import { useCommands } from "@/navigation/commands";
import {
  Avatar,
  Button,
  formatDateTime,
  Picker,
  PRIORITIES,
  PriorityIcon,
  Properties,
  Property,
  priorityLabel,
  priorityLevel,
  Section,
  Tag,
  toast,
} from "@/ui";
import { CustomField } from "./CustomField";
import styles from "./Panel.module.css";
import { NO_VALUE, ValueButton } from "./ValueButton";

/** The conversation's properties, each of which is saved as soon as it changes. */
export function Details({ conversation }: { conversation: Conversation }) {
  const { assignee, team, queue, disposition, rating, tags = [] } = conversation;
  const priority = conversation.priority ?? 5;
  const { teams = [], queues = [] } = useDirectory().data ?? {};
  const fields = useResources("conversation_field").data ?? [];
  const { queueName, assigneeName } = useNames();
  const handler = assigneeName(conversation);
  const { canUpdate: canEdit, canDescribe, lock } = accessTo(conversation, useSession());
  const [isTagging, setTagging] = useState(false);
  useCommands(
    [
      {
        id: "panel.tag",
        label: t("panel.addTag"),
        group: t("conversation.title"),
        keywords: t("conversation.keywords.tag"),
        icon: TagIcon,
        shortcut: "t",
        run: () => setTagging(true),
      },
    ],
    canDescribe,
  );

  async function save(update: ConversationUpdate): Promise<boolean> {
    try {
      await updateWithUndo(conversation, update);
      return true;
    } catch (error) {
      toast.error(t("panel.notSaved"), { description: errorMessage(error) });
      return false;
    }
  }

  return (
    <Section title={t("panel.details")}>
      <Properties>
        <Property label={t("inbox.filter.assignee")}>
          <AssigneePicker
            value={assignee ?? null}
            onChange={(next) => save({ assignee: next, if_unassigned: !assignee })}
          >
            <ValueButton
              label={t("inbox.filter.assignee")}
              value={handler}
              placeholder={t("inbox.view.unassigned")}
              isDisabled={!canEdit}
              leading={handler ? <Avatar name={handler} size="xs" /> : <CircleDashed />}
            />
          </AssigneePicker>
        </Property>
        {(team || teams.length > 0) && (
          <Property label={t("inbox.filter.team")}>
            <Picker
              label={t("inbox.filter.team")}
              items={[...namedChoices("team", teams), { id: NO_VALUE, label: t("panel.noTeam") }]}
              selected={[team ?? NO_VALUE]}
              onSelect={(id) => save({ team: id === NO_VALUE ? null : id })}
            >
              <ValueButton
                label={t("inbox.filter.team")}
                value={team && displayName("team", team)}
                placeholder={t("panel.noTeam")}
                isDisabled={!canEdit}
                leading={<UsersRound />}
              />
            </Picker>
          </Property>
        )}
        <Property label={t("inbox.filter.queue")}>
          <Picker
            label={t("inbox.filter.queue")}
            items={queues.map(({ queue: id, name }) => ({ id, label: name }))}
            selected={queue ? [queue] : []}
            onSelect={(id) => id !== queue && save({ queue: id })}
          >
            <ValueButton
              label={t("inbox.filter.queue")}
              value={queue && queueName(queue)}
              isDisabled={!canEdit}
              leading={<Layers />}
            />
          </Picker>
        </Property>
        <Property label={t("inbox.filter.priority")}>
          <Picker
            label={t("inbox.filter.priority")}
            items={PRIORITIES.map((level) => ({
              id: String(level),
              label: priorityLabel(level),
              leading: <PriorityIcon priority={level} />,
            }))}
            selected={PRIORITIES.filter((level) => priorityLevel(level) === priorityLevel(priority)).map(String)}
            onSelect={(id) => save({ priority: Number(id) })}
          >
            <ValueButton
              label={t("inbox.filter.priority")}
              value={priorityLabel(priority)}
              isDisabled={!canEdit}
              leading={<PriorityIcon priority={priority} />}
            />
          </Picker>
        </Property>
        <Property label={t("panel.attribute.tags")}>
          <div className={styles.tags}>
            {tags.map((tag) => (
              <Tag key={tag} onRemove={canDescribe ? () => save({ remove_tags: [tag] }) : undefined}>
                {displayName("tag", tag)}
              </Tag>
            ))}
            {canDescribe ? (
              <TagPicker
                isOpen={isTagging}
                onOpenChange={setTagging}
                value={tags}
                onToggle={(tag, isOn) => save(isOn ? { add_tags: [tag] } : { remove_tags: [tag] })}
              >
                <Button size="sm" variant="ghost" icon={Plus} aria-label={t("panel.addTag")} className={styles.addTag}>
                  {tags.length === 0 && t("panel.addTag")}
                </Button>
              </TagPicker>
            ) : (
              tags.length === 0 && <span className={styles.muted}>{t("common.none")}</span>
            )}
          </div>
        </Property>
        {fields.map(({ name, resource }) => (
          <Property
            key={name}
            label={<span title={resource.description}>{displayName("conversation_field", name)}</span>}
          >
            <div className={styles.marked}>
              <CustomField
                label={displayName("conversation_field", name)}
                field={resource}
                value={conversation.fields?.[name]}
                isDisabled={!canDescribe}
                onSave={(value) => save({ fields: { [name]: value } })}
              />
              <VerificationMark compact warningOnly verification={conversation.field_verification?.[name]} />
            </div>
          </Property>
        ))}
        {disposition && (
          <Property label={t("conversation.disposition")}>{displayName("disposition", disposition)}</Property>
        )}
        {rating != null && <Property label={t("panel.rating")}>{t("panel.ratingValue", { rating })}</Property>}
        <Property label={t("panel.started")}>{formatDateTime(conversation.started_at_ms)}</Property>
      </Properties>
      {lock && <p className={styles.muted}>{t(`conversation.locked.${lock}`, { next: nextStep("members:write") })}</p>}
    </Section>
  );
}
