import { useQuery } from "@tanstack/react-query";
import { useId, useState } from "react";
import { api, errorMessage, unwrap } from "@/data";
import { Advanced, Excerpt, fieldProblems, Hint, ItemTable, inWorkspace, type Scope } from "@/forms";
import { t } from "@/i18n";
import { Banner, Button, Checkbox, Dialog, Select, SkeletonRows } from "@/ui";
import type { Calendar } from "../policy";
import { TENANT } from "../policy/queries";
import { formatDate, formatHours, HOLIDAYS_MAX, type Holiday, holidayOn, typicalHours, withHolidays } from "./schedule";

async function readHolidays(file: File, { time_zone, weekly }: Calendar) {
  // Lines are unfolded before decoding, because a fold may split a UTF-8 character (RFC 5545, section 3.1).
  const binary = Array.from(new Uint8Array(await file.arrayBuffer()), (byte) => String.fromCharCode(byte)).join("");
  const icalendar = new TextDecoder().decode(
    Uint8Array.from(binary.replace(/\r?\n[ \t]/g, ""), (byte) => byte.charCodeAt(0)),
  );
  return unwrap(api.POST(`${TENANT}/holiday-import`, { ...inWorkspace(), body: { icalendar, time_zone, weekly } }));
}

/** Lists the days of an iCalendar file, and adds the selected ones to the draft. */
export function ImportDialog({ scope, file, onClose }: { scope: Scope<Calendar>; file: File; onClose: () => void }) {
  const calendar = scope.value;
  const { data, error } = useQuery({
    queryKey: ["holiday-import", useId()],
    queryFn: () => readHolidays(file, calendar),
    gcTime: 0,
    staleTime: Infinity,
  });
  const [selection, setSelection] = useState<Record<string, boolean>>({});
  const [workdays, setWorkdays] = useState<Record<string, boolean>>({});
  const proposed = data?.exceptions ?? [];
  // A day that was set by hand is replaced only on request.
  const isSelected = ({ date }: Holiday) => selection[date] ?? !holidayOn(calendar, date);
  const chosen = proposed
    .filter(isSelected)
    .map((day) => (workdays[day.date] ? { ...day, hours: typicalHours(calendar) } : day));
  const exceptions = withHolidays(calendar.exceptions ?? [], chosen);
  const isTooMany = exceptions.length > HOLIDAYS_MAX;

  const dateCell = (day: Holiday) => (
    <Checkbox
      description={holidayOn(calendar, day.date) && t("policy.holiday.listed")}
      isSelected={isSelected(day)}
      onChange={(isOn) => setSelection({ ...selection, [day.date]: isOn })}
    >
      <span>
        {formatDate(day.date)}
        <Excerpt>{day.name}</Excerpt>
      </span>
    </Checkbox>
  );
  const hoursCell = ({ date, hours }: Holiday) => (
    <Select
      size="sm"
      aria-label={t("policy.hours")}
      items={[
        { id: "file", label: formatHours(hours) },
        { id: "workday", label: t("policy.import.workday") },
      ]}
      value={workdays[date] ? "workday" : "file"}
      onChange={(id) => setWorkdays({ ...workdays, [date]: id === "workday" })}
    />
  );
  function add() {
    scope.patch({ exceptions });
    onClose();
  }
  const footer = (
    <>
      <Button slot="close">{t("common.cancel")}</Button>
      <Button type="submit" variant="primary" isDisabled={!chosen.length || isTooMany}>
        {t("policy.import.add", { count: chosen.length })}
      </Button>
    </>
  );
  return (
    <Dialog
      isOpen
      size="lg"
      title={t("policy.import")}
      description={t("policy.import.hint")}
      footer={footer}
      onOpenChange={onClose}
      onSubmit={add}
    >
      {error ? (
        <Banner tone="danger">{fieldProblems(error)[0]?.detail ?? errorMessage(error)}</Banner>
      ) : (
        !data && <SkeletonRows count={3} />
      )}
      {isTooMany && <Banner tone="danger">{t("policy.import.tooMany", { max: HOLIDAYS_MAX })}</Banner>}
      {data && data.skipped.length > 0 && (
        <Advanced
          title={t("policy.import.skipped", { count: data.skipped.length })}
          defaultOpen={data.skipped.length <= 3}
        >
          {[
            ...new Set(
              data.skipped.map(
                ({ name, reason }) => `${name || t("policy.untitled")}: ${t(`policy.skipped.${reason}`)}`,
              ),
            ),
          ].map((line) => (
            <Hint key={line}>{line}</Hint>
          ))}
        </Advanced>
      )}
      {proposed.length > 1 && (
        <Checkbox
          isSelected={chosen.length === proposed.length}
          isIndeterminate={chosen.length > 0 && chosen.length < proposed.length}
          onChange={(isOn) => setSelection(Object.fromEntries(proposed.map(({ date }) => [date, isOn])))}
        >
          {t("policy.import.all")}
        </Checkbox>
      )}
      {data && (
        <div>
          <ItemTable
            label={file.name}
            items={proposed}
            rowKey={({ date }) => date}
            empty={t("policy.import.empty")}
            columns={[
              { label: t("policy.holiday.date"), cell: dateCell },
              { label: t("policy.hours"), cell: hoursCell },
            ]}
          />
        </div>
      )}
      {data && data.out_of_range > 0 && <Hint>{t("policy.import.outOfRange", { count: data.out_of_range })}</Hint>}
    </Dialog>
  );
}
