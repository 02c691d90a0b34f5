import type { Conversation } from "@kaiwa/sdk";
import { Columns3 } from "lucide-react";
import { type ReactNode, useMemo } from "react";
import { fieldText } from "@/contacts/display";
import { mostUrgentTarget, SlaCountdown } from "@/conversation/SlaCountdown";
import { customerName, useNames, useResources } from "@/data";
import { shownChannel } from "@/data/callMarker";
import { t } from "@/i18n";
import {
  Avatar,
  Button,
  channelLabel,
  Identifier,
  Picker,
  PriorityIcon,
  priorityLabel,
  priorityLevel,
  RelativeTime,
  statusLabel,
} from "@/ui";
import { useLayout } from "../layout";
import { activeAt, State } from "./rowParts";
import styles from "./Table.module.css";

export interface Column {
  id: string;
  label: string;
  /** The server's sort key, and the direction of the first click. */
  sort?: string;
  order?: "asc";
  cell: (conversation: Conversation, names: ReturnType<typeof useNames>) => ReactNode;
}

const DEFAULT_IDS = ["customer", "status", "assignee", "queue", "priority", "sla", "started", "updated"];

/** Returns the columns that can follow the subject, in their order. */
const allColumns = (fields: { name: string; label: string }[]): Column[] => [
  { id: "number", label: t("inbox.table.number"), cell: ({ number }) => `#${number}` },
  { id: "customer", label: t("inbox.table.customer"), cell: (row) => <Identifier>{customerName(row)}</Identifier> },
  { id: "channel", label: t("inbox.filter.channel"), cell: (row) => channelLabel(shownChannel(row)) },
  {
    id: "status",
    label: t("inbox.filter.status"),
    cell: (row) => <State conversation={row} fallback={statusLabel("open")} />,
  },
  {
    id: "assignee",
    label: t("inbox.filter.assignee"),
    cell(row, { assigneeName }) {
      const name = assigneeName(row);
      return (
        name && (
          <span className={styles.inline}>
            <Avatar name={name} size="xs" kind={row.with_bot ? "bot" : "person"} />
            <span className="truncate">{name}</span>
          </span>
        )
      );
    },
  },
  { id: "team", label: t("inbox.filter.team"), cell: ({ team }, names) => team && names.displayName("team", team) },
  { id: "queue", label: t("inbox.filter.queue"), cell: ({ queue }, names) => queue && names.queueName(queue) },
  {
    id: "priority",
    label: t("inbox.filter.priority"),
    sort: "priority",
    cell: ({ priority }) =>
      priority != null && (
        <span className={styles.inline}>
          {priorityLevel(priority) !== "normal" && <PriorityIcon priority={priority} size={14} />}
          {priorityLabel(priority)}
        </span>
      ),
  },
  ...fields.map(
    ({ name, label }): Column => ({ id: `field.${name}`, label, cell: (row) => fieldText(row.fields?.[name]) }),
  ),
  {
    id: "sla",
    label: t("inbox.table.sla"),
    sort: "sla_due",
    order: "asc",
    cell(row) {
      const target = mostUrgentTarget(row);
      return target && <SlaCountdown target={target} />;
    },
  },
  {
    id: "started",
    label: t("inbox.table.started"),
    sort: "started",
    cell: (row) => <RelativeTime compact at={row.started_at_ms} />,
  },
  {
    id: "updated",
    label: t("inbox.table.activity"),
    sort: "activity",
    cell: (row) => <RelativeTime compact at={activeAt(row)} />,
  },
];

/** Returns all columns and the shown ones. `shown` keeps its identity while the choice and the custom fields do. */
export function useColumns() {
  const chosen = useLayout((layout) => layout.columns);
  const resources = useResources("conversation_field").data;
  const { displayName } = useNames();
  return useMemo(() => {
    const all = allColumns(
      (resources ?? []).map(({ name }) => ({ name, label: displayName("conversation_field", name) })),
    );
    const ids = chosen ?? DEFAULT_IDS;
    return { all, ids, shown: all.filter(({ id }) => ids.includes(id)), isChosen: Boolean(chosen) };
  }, [chosen, resources, displayName]);
}

/** Chooses the table's columns. */
export function ColumnPicker() {
  const { all, ids, isChosen } = useColumns();
  const toggle = (id: string) =>
    useLayout.setState({ columns: ids.includes(id) ? ids.filter((other) => other !== id) : [...ids, id] });
  return (
    <Picker
      multiple
      label={t("inbox.table.columns")}
      placement="bottom end"
      items={all.map(({ id, label }) => ({ id, label }))}
      selected={ids}
      onSelect={toggle}
      footer={
        <Button
          size="sm"
          variant="ghost"
          isDisabled={!isChosen}
          onPress={() => useLayout.setState({ columns: undefined })}
        >
          {t("inbox.table.resetColumns")}
        </Button>
      }
    >
      <Button variant="ghost" size="sm" icon={Columns3}>
        {t("inbox.table.columns")}
      </Button>
    </Picker>
  );
}
