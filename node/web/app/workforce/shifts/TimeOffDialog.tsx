import { useState } from "react";
import { api, serverNow, unwrap } from "@/data";
import { ChoiceField, FieldRow } from "@/forms";
import { t } from "@/i18n";
import { Checkbox, Select, TextField } from "@/ui";
import { addDays, dateAt, fromClock } from "../calendar";
import { FormDialog } from "./FormDialog";
import { zoneName } from "./format";
import type { AgentRequest } from "./queries";

const REASONS = ["vacation", "sick", "personal", "training", "other"] as const;

interface TimeOffDialogProps {
  zone: string;
  /** The agents among whom a planner chooses. Without them, the request is the user's own. */
  agents?: { id: string; label: string }[];
  onCreated?: (request: AgentRequest) => void;
  onClose: () => void;
}

export function TimeOffDialog({ agents, onCreated, onClose, zone }: TimeOffDialogProps) {
  const [agent, setAgent] = useState<string>();
  const [first, setFirst] = useState(() => addDays(dateAt(serverNow(), zone), 1));
  const [chosenLast, setLast] = useState<string>();
  const [isAllDay, setAllDay] = useState(true);
  const [from, setFrom] = useState("09:00");
  const [until, setUntil] = useState("13:00");
  const [reason, setReason] = useState<(typeof REASONS)[number]>("vacation");
  const [note, setNote] = useState("");
  const last = chosenLast ?? first;
  const dateError = last && last < first ? t("shifts.timeOff.reversed") : undefined;
  const timeError = !isAllDay && last === first && until && until <= from ? t("shifts.timeOff.reversed") : undefined;

  async function submit() {
    const times = isAllDay ? {} : { start_minute: fromClock(from), end_minute: fromClock(until) };
    const body = { first_day: first, last_day: last, ...times, reason, note };
    const created = agent
      ? await unwrap(api.POST("/v1/workforce/agents/{agent}/time-off", { params: { path: { agent } }, body }))
      : await unwrap(api.POST("/v1/workforce/me/time-off", { body }));
    onCreated?.(created);
  }

  return (
    <FormDialog
      title={t(agents ? "shifts.timeOff.add" : "shifts.timeOff.request")}
      description={agents ? t("shifts.timesOfAgent") : t("shifts.timesIn", { zone: zoneName(zone) })}
      submitLabel={t(agents ? "shifts.review" : "shifts.send")}
      done={t(agents ? "shifts.created" : "shifts.sent")}
      isDisabled={Boolean(dateError || timeError || (agents && !agent))}
      submit={submit}
      onClose={onClose}
    >
      {agents && <ChoiceField label={t("shifts.agent")} items={agents} value={agent} onChange={setAgent} />}
      <Select
        label={t("shifts.timeOff.reason")}
        items={REASONS.map((id) => ({ id, label: t(`shifts.reason.${id}`) }))}
        value={reason}
        onChange={setReason}
      />
      <FieldRow>
        <TextField
          isRequired
          type="date"
          max="2999-12-31"
          label={t("shifts.timeOff.first")}
          value={first}
          onChange={setFirst}
        />
        <TextField
          isRequired
          type="date"
          max="2999-12-31"
          label={t("shifts.timeOff.last")}
          value={last}
          onChange={setLast}
          errorMessage={dateError}
        />
      </FieldRow>
      <Checkbox isSelected={isAllDay} onChange={setAllDay}>
        {t("shifts.allDay")}
      </Checkbox>
      {!isAllDay && (
        <FieldRow>
          <TextField isRequired type="time" label={t("shifts.timeOff.from")} value={from} onChange={setFrom} />
          <TextField
            isRequired
            type="time"
            label={t("shifts.timeOff.until")}
            value={until}
            onChange={setUntil}
            errorMessage={timeError}
          />
        </FieldRow>
      )}
      <TextField multiline rows={2} maxLength={500} label={t("shifts.note")} value={note} onChange={setNote} />
    </FormDialog>
  );
}
