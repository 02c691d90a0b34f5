import { useMemo, useState } from "react";
import { t } from "@/i18n";
import { Card, EmptyState, SearchField, Select, Tag, usePager } from "@/ui";
import { contains } from "@/ui/match";
import { timeOn, toClock } from "../calendar";
import { DayPicker, useDay } from "../plans/DayPicker";
import { named } from "../plans/fields";
import { formatDecimal } from "../plans/format";
import { IntervalChart } from "../plans/IntervalChart";
import type { Planning } from "../plans/PlanPage";
import { useParameters } from "../useParameters";
import { byStartOn, type Day, daysOf, type Row, rowsOf, type ShiftActions, slotsOf, visibleHours } from "./rows";
import styles from "./Schedule.module.css";
import { ShiftDialog } from "./ShiftDialog";
import { type Shift, shiftTimes } from "./shifts";
import { Timeline } from "./Timeline";
import type { Editor, Schedule } from "./useEditor";
import { WeekGrid } from "./WeekGrid";

const PAGE_SIZE = 50;
const USUAL_START_MINUTE = 9 * 60;

function newShift(row: Row, day: Day, { contracts }: Planning["settings"]): Shift {
  const rules = contracts.find(({ name }) => name === row.contract)?.rules;
  const minute = Math.max(
    rules?.earliest_start_minute ?? 0,
    Math.min(USUAL_START_MINUTE, rules?.latest_start_minute ?? Infinity),
  );
  const times = shiftTimes(timeOn(day.date, toClock(minute), row.time_zone), rules?.max_shift_minutes ?? 480, rules);
  return { agent: row.id, group: row.groups[0] ?? "", ...times };
}

/** The shifts of a week or a day, below their coverage. It renders one page of agents. */
export function Roster({ view, editor, planning }: { view: Schedule; editor: Editor; planning: Planning }) {
  const zone = view.summary.time_zone;
  const days = daysOf(view.summary);
  const dates = days.map(({ date }) => date);
  const chosen = useDay(dates);
  const day = days.find(({ date }) => date === chosen);
  const [parameters, change] = useParameters();
  const [search, setSearch] = useState(parameters.get("agent") ?? "");
  const [group, setGroup] = useState("");
  const [editing, setEditing] = useState<{ shift: Shift; isNew?: boolean }>();
  const matches = rowsOf(view, editor.shifts).filter(
    (row) => contains(row.name, search.trim()) && (!group || row.groups.includes(group)),
  );
  // biome-ignore lint/correctness/useExhaustiveDependencies: a row must not jump away while it is edited.
  const order = useMemo(() => byStartOn(day, editor.shifts), [chosen]);
  const { rows, pager } = usePager(matches.sort(order), PAGE_SIZE, `${group}/${search}`);
  const groups = view.coverage.map((coverage) => coverage.group);
  const slots = slotsOf(view.coverage.filter((coverage) => !group || coverage.group === group));
  const actions: ShiftActions = {
    add: (row, day) => setEditing({ shift: newShift(row, day, planning.settings), isNew: true }),
    edit: (shift) => setEditing({ shift }),
    replace: editor.replace,
  };
  const shared = { rows, slots, zone, actions: planning.canManage ? actions : undefined };
  function find(text: string) {
    setSearch(text);
    if (parameters.has("agent")) change({ agent: undefined });
  }
  return (
    <>
      <div className={styles.filters}>
        <DayPicker days={dates} />
        <Select
          aria-label={t("planning.group")}
          items={[{ id: "", label: t("planning.allGroups") }, ...named(groups)]}
          value={group}
          onChange={setGroup}
        />
        <SearchField
          aria-label={t("planning.findAgent")}
          placeholder={t("planning.findAgent")}
          value={search}
          onChange={find}
        />
      </div>
      <div className={styles.frame}>
        {day ? (
          <Timeline key={day.date} {...shared} day={day} range={visibleHours(day, slots, editor.shifts)} />
        ) : (
          <WeekGrid {...shared} days={days} />
        )}
        {!rows.length && <EmptyState compact title={t("common.noResults")} />}
        {pager}
      </div>
      <div className={styles.notes}>
        {groups.map((name) => (
          <Tag key={name}>{name}</Tag>
        ))}
        {planning.canManage && <p>{t(day ? "planning.timeline.hint" : "planning.grid.hint")}</p>}
      </div>
      {view.coverage[0] && (
        <Card title={t("planning.coverage.chart")}>
          <IntervalChart
            label={t("planning.coverage.chart")}
            grid={view.coverage[0]}
            zone={zone}
            days={dates}
            height={200}
            unit="count"
            format={formatDecimal}
            series={[
              { label: t("planning.scheduled"), values: slots.map(({ scheduled }) => scheduled) },
              { label: t("planning.required"), values: slots.map(({ required }) => required), isComparison: true },
            ]}
          />
        </Card>
      )}
      {editing && (
        <ShiftDialog
          {...editing}
          view={view}
          settings={planning.settings}
          onSave={(shift) => editor.replace(editing.isNew ? undefined : editing.shift, shift)}
          onClose={() => setEditing(undefined)}
        />
      )}
    </>
  );
}
