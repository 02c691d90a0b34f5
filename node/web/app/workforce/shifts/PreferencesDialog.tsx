import type { Schemas } from "@kaiwa/sdk";
import { useState } from "react";
import { api, unwrap } from "@/data";
import { Actions, FieldGroup } from "@/forms";
import { t } from "@/i18n";
import { Checkbox, TextField } from "@/ui";
import { daysFrom, formatWeekday, fromClock, toClock } from "../calendar";
import { FormDialog } from "./FormDialog";
import { zoneName } from "./format";

const ANY_MONDAY = "2024-01-01";

export function PreferencesDialog({ profile, onClose }: { profile: Schemas["MyPreferences"]; onClose: () => void }) {
  const { days_off = [], start_minute } = profile.preferences;
  const [days, setDays] = useState(days_off);
  const [start, setStart] = useState(start_minute == null ? "" : toClock(start_minute));
  const body = { days_off: days.toSorted(), start_minute: start ? fromClock(start) : null };
  return (
    <FormDialog
      title={t("shifts.preferences")}
      description={t("shifts.preferences.hint")}
      submitLabel={t("common.save")}
      done={t("settings.saved")}
      submit={() => unwrap(api.PUT("/v1/workforce/me/preferences", { body }))}
      onClose={onClose}
    >
      <FieldGroup label={t("shifts.preferences.daysOff")}>
        <Actions>
          {daysFrom(ANY_MONDAY).map((date, index) => (
            <Checkbox
              key={date}
              isSelected={days.includes(index + 1)}
              onChange={(isOff) => setDays(isOff ? [...days, index + 1] : days.filter((day) => day !== index + 1))}
            >
              {formatWeekday(date)}
            </Checkbox>
          ))}
        </Actions>
      </FieldGroup>
      <TextField
        type="time"
        label={t("shifts.preferences.start")}
        description={t("shifts.preferences.start.hint", { zone: zoneName(profile.time_zone) })}
        value={start}
        onChange={setStart}
      />
    </FormDialog>
  );
}
