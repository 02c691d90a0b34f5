import { FieldRow, type Scope } from "@/forms";
import { TimeZoneField } from "@/forms/TimeZoneField";
import { t } from "@/i18n";
import { Card, Checkbox, TextField } from "@/ui";
import { choicesOf, nameOf, type Policy } from "../policy";
import { AfterHoursFields, withCalendar } from "../queues/QueueFields";
import { Holidays } from "./Holidays";
import styles from "./Hours.module.css";
import { Week } from "./Week";

/** A schedule's week and holidays, the queues that follow it, and what each does while closed. */
export function ScheduleFields({ form, saved, id }: { form: Scope<Policy>; saved: Policy; id: string }) {
  const scope = form.at("calendars").at(id);
  const { queues, calendars } = form.value;
  return (
    <>
      <Card>
        <FieldRow>
          <TextField isRequired label={t("common.name")} autoComplete="off" {...scope.text("name")} />
          <TimeZoneField label={t("policy.field.time_zone")} {...scope.field("time_zone")} />
        </FieldRow>
      </Card>
      <Card title={t("policy.hours.week")}>
        <Week scope={scope} />
      </Card>
      <Card title={t("policy.hours.queues")} description={t("policy.hours.queues.hint")}>
        {choicesOf(queues).map(({ id: queueId, label }) => {
          const queue = form.at("queues").at(queueId);
          const { calendar } = queue.value;
          const current = calendar
            ? t("policy.hours.follows", { name: nameOf(calendars[calendar]) })
            : t("policy.alwaysOpen");
          function toggle(isOn: boolean) {
            const before = saved.queues[queueId];
            // Clearing a box that was just selected restores the queue's published hours.
            if (isOn || !before || before.calendar === id) queue.set(withCalendar(queue.value, isOn ? id : undefined));
            else queue.patch({ calendar: before.calendar, when_closed: before.when_closed });
          }
          return (
            <fieldset key={queueId} aria-label={label} className={styles.queue}>
              <Checkbox
                description={calendar !== id && current}
                isDisabled={!form.canEdit}
                isSelected={calendar === id}
                onChange={toggle}
              >
                {label}
              </Checkbox>
              {calendar === id && (
                <div className={styles.afterHours}>
                  <AfterHoursFields form={form} id={queueId} />
                </div>
              )}
            </fieldset>
          );
        })}
      </Card>
      <Holidays scope={scope} />
    </>
  );
}
