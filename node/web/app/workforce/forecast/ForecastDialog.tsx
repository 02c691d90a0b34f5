import type { Schemas } from "@kaiwa/sdk";
import { useState } from "react";
import { api } from "@/data";
import { FieldRow, NumberField } from "@/forms";
import { FormDialog } from "@/forms/FormDialog";
import { t } from "@/i18n";
import { Select, TextField } from "@/ui";
import { addDays, mondayOf } from "../calendar";
import { PATHS, type Plan, startJob } from "../plans/queries";
import { useParameters } from "../useParameters";

const METHODS = [
  "auto",
  "seasonal_median",
  "exponential_smoothing",
  "damped_trend",
  "monthly_cycle",
  "year_over_year",
  "combination",
] as const;
const SOURCES = ["all", "recorded", "imported"] as const;

/** Starts a forecast from `week`, or for the period of a `previous` one. */
export function ForecastDialog({ week, previous, onClose }: { week: string; previous?: Plan; onClose: () => void }) {
  const [, change] = useParameters();
  const [start, setStart] = useState(previous?.start ?? week);
  const [weeks, setWeeks] = useState<number | undefined>(previous ? Math.ceil(previous.days / 7) : 4);
  const [method, setMethod] = useState<(typeof METHODS)[number]>("auto");
  const [history, setHistory] = useState<Schemas["HistorySource"]>("all");
  async function submit() {
    const body = { start, days: 7 * (weeks ?? 1), history, method: method === "auto" ? undefined : method };
    await startJob(api.POST(PATHS.forecast, { body }));
    change({ plan: undefined, week: start <= week && week < addDays(start, body.days) ? week : mondayOf(start) });
  }
  return (
    <FormDialog
      title={t("planning.forecast.new")}
      description={t("planning.forecast.newHint")}
      submitLabel={t("common.create")}
      onSubmit={submit}
      onClose={onClose}
    >
      <FieldRow>
        <TextField isRequired type="date" label={t("planning.firstDay")} value={start} onChange={setStart} />
        <NumberField isRequired label={t("planning.weeks")} min={1} max={18} value={weeks} onChange={setWeeks} />
      </FieldRow>
      <Select
        label={t("planning.method")}
        description={t(`planning.method.${method}.hint`)}
        items={METHODS.map((id) => ({ id, label: t(`planning.method.${id}`) }))}
        value={method}
        onChange={setMethod}
      />
      <Select
        label={t("workforce.page.history")}
        items={SOURCES.map((id) => ({ id, label: t(`planning.source.${id}`) }))}
        value={history}
        onChange={setHistory}
      />
    </FormDialog>
  );
}
