import { Pencil, Plus, Upload, X } from "lucide-react";
import { useState } from "react";
import { FileTrigger } from "react-aria-components";
import { Actions, Excerpt, ItemTable, type Scope } from "@/forms";
import { t } from "@/i18n";
import { Button, Card, Checkbox, Dialog, IconButton, TextField } from "@/ui";
import type { Calendar } from "../policy";
import styles from "../policy/Policy.module.css";
import { nameError } from "../policy/review";
import { ImportDialog } from "./ImportDialog";
import {
  formatDate,
  formatHours,
  type Holiday,
  hoursError,
  isYearly,
  today,
  typicalHours,
  withHolidays,
} from "./schedule";
import { Ranges } from "./Week";

/** Adds a holiday, or edits the one with the date of `holiday`. */
export function HolidayDialog({
  scope,
  holiday,
  onClose,
}: {
  scope: Scope<Calendar>;
  holiday: Holiday;
  onClose: () => void;
}) {
  const year = holiday.date === "02-29" ? "2028" : today().slice(0, 4);
  const [repeats, setRepeats] = useState(isYearly(holiday.date));
  const [day, setDay] = useState(repeats ? `${year}-${holiday.date}` : holiday.date);
  const [name, setName] = useState(holiday.name ?? "");
  const [hours, setHours] = useState(holiday.hours ?? []);
  const date = repeats ? day.slice(5) : day;
  const others = (scope.value.exceptions ?? []).filter((other) => other.date !== holiday.date);
  const isTaken = others.some((other) => other.date === date);
  function apply() {
    if (isTaken || hoursError(hours)) return;
    scope.patch({ exceptions: withHolidays(others, [{ date, name, hours }]) });
    onClose();
  }
  const footer = (
    <>
      <Button slot="close">{t("common.cancel")}</Button>
      <Button type="submit" variant="primary">
        {t("common.done")}
      </Button>
    </>
  );
  return (
    <Dialog isOpen size="sm" title={t("policy.holiday")} footer={footer} onOpenChange={onClose} onSubmit={apply}>
      <TextField
        autoFocus
        label={t("common.name")}
        value={name}
        onChange={setName}
        validate={(text) => (text ? nameError(text, false) : null)}
      />
      <TextField
        isRequired
        type="date"
        max="9999-12-31"
        label={t("policy.holiday.date")}
        errorMessage={isTaken ? t("policy.holiday.listed") : undefined}
        value={day}
        onChange={setDay}
      />
      <Checkbox isSelected={repeats} onChange={setRepeats}>
        {t("policy.holiday.yearly")}
      </Checkbox>
      <Checkbox isSelected={!hours.length} onChange={(isClosed) => setHours(isClosed ? [] : typicalHours(scope.value))}>
        {t("policy.holiday.closed")}
      </Checkbox>
      {hours.length > 0 && <Ranges value={hours} onChange={setHours} />}
    </Dialog>
  );
}

export function Holidays({ scope }: { scope: Scope<Calendar> }) {
  const { exceptions = [] } = scope.value;
  const [edited, setEdited] = useState<Holiday>();
  const [file, setFile] = useState<File>();
  const remove = (removed: Holiday[]) =>
    scope.patch({ exceptions: exceptions.filter((holiday) => !removed.includes(holiday)) });
  // Yesterday may still be today in the schedule's zone.
  const past = exceptions.filter(({ date }) => !isYearly(date) && Date.parse(date) < Date.now() - 2 * 86_400_000);
  const buttons = (holiday: Holiday) =>
    scope.canEdit && (
      <div className={styles.rowActions}>
        <IconButton size="sm" icon={Pencil} label={t("common.edit")} onPress={() => setEdited(holiday)} />
        <IconButton size="sm" icon={X} label={t("common.remove")} onPress={() => remove([holiday])} />
      </div>
    );
  return (
    <Card title={t("policy.holidays")} description={t("policy.holidays.hint")}>
      {scope.canEdit && (
        <Actions>
          <Button icon={Plus} onPress={() => setEdited({ date: "" })}>
            {t("policy.holiday.add")}
          </Button>
          <FileTrigger acceptedFileTypes={[".ics", "text/calendar"]} onSelect={(files) => setFile(files?.[0])}>
            <Button icon={Upload}>{t("policy.import.file")}</Button>
          </FileTrigger>
          {past.length > 0 && (
            <Button variant="ghost" onPress={() => remove(past)}>
              {t("policy.holiday.removePast", { count: past.length })}
            </Button>
          )}
        </Actions>
      )}
      <ItemTable
        label={t("policy.holidays")}
        items={exceptions}
        rowKey={({ date }) => date}
        empty={t("policy.holidays.empty")}
        columns={[
          {
            label: t("policy.holiday.date"),
            cell: ({ date, name }) => (
              <>
                {formatDate(date)}
                <Excerpt>{name}</Excerpt>
              </>
            ),
          },
          { label: t("policy.hours"), cell: ({ hours }) => formatHours(hours) },
          { label: "", cell: buttons, isCompact: true },
        ]}
      />
      {edited && <HolidayDialog scope={scope} holiday={edited} onClose={() => setEdited(undefined)} />}
      {file && <ImportDialog scope={scope} file={file} onClose={() => setFile(undefined)} />}
    </Card>
  );
}
