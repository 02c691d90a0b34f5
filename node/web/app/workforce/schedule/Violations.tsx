import type { Schemas } from "@kaiwa/sdk";
import { CircleCheck } from "lucide-react";
import { ItemTable } from "@/forms";
import { t } from "@/i18n";
import { Button, EmptyState } from "@/ui";
import { dateAt, formatDayName, formatTimeIn, MINUTE } from "../calendar";
import { formatHours } from "../plans/format";
import { useParameters } from "../useParameters";
import type { Schedule } from "./useEditor";

type Violation = Schemas["ScheduleViolation"];

const IN_HOURS: Violation["rule"][] = ["shift_length", "min_rest", "min_weekly_minutes", "max_weekly_minutes"];

/** Returns a sentence such as "Only 9 h of rest between shifts. The minimum is 11 h." */
export function describeViolation({ rule, actual, limit }: Violation): string {
  function format(value: number) {
    if (rule === "start_time") return formatTimeIn(value * MINUTE, "UTC");
    return IN_HOURS.includes(rule) ? formatHours(value / 60) : value;
  }
  return t(`planning.violation.${rule}`, { actual: format(actual ?? 0), limit: format(limit ?? 0) });
}

export function Violations({ view: { violations, agents, summary } }: { view: Schedule }) {
  const [, change] = useParameters();
  const names = new Map(agents.map(({ id, name }) => [id, name]));
  const rows = violations.map((violation, index) => ({
    index,
    name: names.get(violation.agent),
    day: violation.shift_start_ms == null ? undefined : dateAt(violation.shift_start_ms, summary.time_zone),
    text: describeViolation(violation),
  }));
  return (
    <ItemTable
      label={t("planning.violations")}
      items={rows}
      rowKey={({ index }) => index}
      searchText={({ name, text }) => `${name} ${text}`}
      empty={
        <EmptyState
          icon={CircleCheck}
          tone="success"
          title={t("planning.violations.empty")}
          description={t("planning.violations.emptyHint")}
        />
      }
      columns={[
        { label: t("planning.agent"), cell: ({ name }) => name ?? t("agent.unknownAgent") },
        {
          label: t("planning.day"),
          cell: ({ day }) => (day ? formatDayName(day) : t("planning.week")),
          isSecondary: true,
        },
        { label: t("planning.problem"), cell: ({ text }) => text },
        {
          label: "",
          cell: ({ name, day }) => (
            <Button size="sm" onPress={() => change({ tab: undefined, day, agent: name })}>
              {t("planning.show")}
            </Button>
          ),
          isCompact: true,
        },
      ]}
    />
  );
}
