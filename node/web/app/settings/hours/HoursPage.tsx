import { useNavigate } from "@tanstack/react-router";
import { Plus } from "lucide-react";
import { Excerpt, ItemTable, newId, usedBy, usePageLocation } from "@/forms";
import { BROWSER_ZONE } from "@/forms/TimeZoneField";
import { t } from "@/i18n";
import { Button, EmptyState } from "@/ui";
import { BackToList, DeleteMenu, nameOf, type Policy, PolicyPage, usePolicyDraft, usersOf } from "../policy";
import { withCalendar } from "../queues/QueueFields";
import { Month } from "./Month";
import { ScheduleFields } from "./ScheduleFields";
import { OFFICE_HOURS, summarizeWeek, WEEKDAYS } from "./schedule";

/** Adds a Monday-to-Friday schedule. The first one applies to every queue. */
function addSchedule({ calendars, queues, routing }: Policy, id: string) {
  const isFirst = !Object.keys(calendars).length;
  calendars[id] = {
    name: isFirst ? t("policy.hours.defaultName") : "",
    time_zone: routing.time_zone || BROWSER_ZONE,
    weekly: WEEKDAYS.slice(0, 5).map((weekday) => ({ weekday, ...OFFICE_HOURS })),
    exceptions: [],
  };
  if (isFirst) for (const [key, queue] of Object.entries(queues)) queues[key] = withCalendar(queue, id);
}

function deleteSchedule({ calendars, queues }: Policy, id: string) {
  delete calendars[id];
  for (const queue of Object.values(queues)) if (queue.calendar === id) queue.calendar = null;
}

export function HoursPage() {
  const {
    base,
    segments: [id],
    title,
    icon,
  } = usePageLocation();
  const { policy, saved, form, update, canEdit } = usePolicyDraft();
  const navigate = useNavigate();
  const queuesOf = (id: string) =>
    Object.values(policy.queues)
      .filter(({ calendar }) => calendar === id)
      .map(nameOf);

  if (id) {
    const exists = id in policy.calendars;
    const users = [...usedBy("queue", queuesOf(id), false), ...usersOf({ ...policy, queues: {} }, { id })];
    return (
      <PolicyPage
        title={saved.calendars[id]?.name ?? t("policy.hours.new")}
        back={base}
        actions={
          canEdit && (
            <DeleteMenu
              name={nameOf(policy.calendars[id])}
              effect={t("policy.hours.delete")}
              target={id in saved.calendars ? { kind: "calendar", name: id } : undefined}
              usedBy={users}
              onDelete={() => update((policy) => deleteSchedule(policy, id))}
            />
          )
        }
        aside={exists && <Month scope={form.at("calendars").at(id)} />}
      >
        {exists ? <ScheduleFields key={id} form={form} saved={saved} id={id} /> : <BackToList />}
      </PolicyPage>
    );
  }

  function create() {
    const id = newId("cal");
    update((policy) => addSchedule(policy, id));
    void navigate({ href: `${base}/${id}` });
  }
  const rows = Object.entries(policy.calendars).map(([id, calendar]) => ({ ...calendar, id, name: nameOf(calendar) }));
  return (
    <PolicyPage
      actions={
        canEdit && (
          <Button variant="primary" icon={Plus} onPress={create}>
            {t("policy.hours.new")}
          </Button>
        )
      }
    >
      <ItemTable
        label={title}
        items={rows.sort((a, b) => a.name.localeCompare(b.name))}
        rowKey={({ id }) => id}
        href={({ id }) => `${base}/${id}`}
        empty={<EmptyState icon={icon} title={t("policy.hours.empty")} description={t("policy.hours.empty.hint")} />}
        columns={[
          { label: t("common.name"), cell: ({ name }) => name },
          { label: t("policy.hours"), cell: (row) => summarizeWeek(row).map((line) => <div key={line}>{line}</div>) },
          { label: t("policy.field.time_zone"), cell: (row) => row.time_zone, isSecondary: true },
          {
            label: t("policy.hours.queues"),
            cell: ({ id }) => <Excerpt>{queuesOf(id).join(", ") || t("common.none")}</Excerpt>,
            isSecondary: true,
          },
        ]}
      />
    </PolicyPage>
  );
}
