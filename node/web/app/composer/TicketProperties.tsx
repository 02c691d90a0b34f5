import { ChevronDown } from "lucide-react";
import { useId } from "react";
import styles from "@/contacts/Forms.module.css";
import { FieldInput } from "@/conversation/dialogs/required";
import { AssigneePicker, TagPicker } from "@/conversation/pickers";
import { displayName, useDirectory, useResources, useSession } from "@/data";
import { t } from "@/i18n";
import { Button, PRIORITIES, priorityLabel, Select } from "@/ui";

/** What the user chose for a new ticket. By default it is theirs, and the routing rules decide the rest. */
export interface TicketChoices {
  /** `null` leaves the ticket unassigned. */
  assignee?: string | null;
  queue?: string;
  priority?: number;
  tags?: string[];
  /** The texts in the inputs of conversation fields, by name. */
  texts?: Record<string, string>;
}

const BY_RULES = "rules";

export function TicketProperties({
  value,
  onChange,
}: {
  value: TicketChoices;
  onChange: (changed: TicketChoices) => void;
}) {
  const id = useId();
  const me = useSession().agent;
  const { agents = [], queues = [] } = useDirectory().data ?? {};
  const { assignee = me, queue, priority, tags = [], texts = {} } = value;
  const fields = useResources("conversation_field").data ?? [];
  const byRules = { id: BY_RULES, label: t("conversation.ticket.byRules") };
  const caption = (name: string, text: string) => (
    <span id={`${id}-${name}`} className={styles.label}>
      {text}
    </span>
  );
  const trigger = (name: string, text: string) => (
    <Button aria-labelledby={`${id}-${name} ${id}-${name}-value`} iconEnd={ChevronDown} className={styles.trigger}>
      <span id={`${id}-${name}-value`} className="truncate">
        {text}
      </span>
    </Button>
  );
  return (
    <div className={styles.columns}>
      <div className={styles.field}>
        {caption("assignee", t("inbox.filter.assignee"))}
        <AssigneePicker value={assignee} onChange={(next) => onChange({ assignee: next })}>
          {trigger("assignee", agents.find(({ agent }) => agent === assignee)?.name ?? t("conversation.unassigned"))}
        </AssigneePicker>
      </div>
      <Select
        label={t("inbox.filter.queue")}
        items={[byRules, ...queues.map((one) => ({ id: one.queue, label: one.name }))]}
        value={queue ?? BY_RULES}
        onChange={(next) => onChange({ queue: next === BY_RULES ? undefined : next })}
      />
      <Select
        label={t("inbox.filter.priority")}
        items={[byRules, ...PRIORITIES.map((level) => ({ id: String(level), label: priorityLabel(level) }))]}
        value={String(priority ?? BY_RULES)}
        onChange={(next) => onChange({ priority: next === BY_RULES ? undefined : Number(next) })}
      />
      <div className={styles.field}>
        {caption("tags", t("conversation.tags"))}
        <TagPicker
          value={tags}
          onToggle={(tag, isOn) => onChange({ tags: [...tags.filter((one) => one !== tag), ...(isOn ? [tag] : [])] })}
        >
          {trigger("tags", tags.map((tag) => displayName("tag", tag)).join(", ") || t("common.none"))}
        </TagPicker>
      </div>
      {fields.map(({ name, resource }) => (
        <FieldInput
          key={name}
          name={name}
          field={resource}
          value={texts[name] ?? ""}
          onChange={(text) => onChange({ texts: { ...texts, [name]: text } })}
        />
      ))}
    </div>
  );
}
