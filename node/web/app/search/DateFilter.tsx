import { useState } from "react";
import { t } from "@/i18n";
import { Chip, ChipButton } from "@/inbox/filters/FilterChips";
import { Button, DialogTrigger, Form, formatDate, Popover, TextField } from "@/ui";
import { type DateRange, startOfDay } from "./params";
import styles from "./SearchPage.module.css";

interface DateFilterProps {
  range: DateRange;
  onChange: (range: DateRange) => void;
}

function presets(now: Date) {
  const day = (months: number, date: number) =>
    new Date(Date.UTC(now.getFullYear(), now.getMonth() + months, date)).toISOString().slice(0, 10);
  const lastDays = (count: number) => ({ from: day(0, now.getDate() - count + 1), to: day(0, now.getDate()) });
  return [
    { label: t("search.date.today"), ...lastDays(1) },
    ...[7, 30, 90].map((count) => ({ label: t("search.date.days", { count }), ...lastDays(count) })),
    { label: t("search.date.thisMonth"), from: day(0, 1), to: day(1, 0) },
    { label: t("search.date.lastMonth"), from: day(-1, 1), to: day(0, 0) },
  ];
}

function describe({ from, to }: DateRange): string | undefined {
  const [first, last] = [startOfDay(from), startOfDay(to)].map((at) => (at === undefined ? "" : formatDate(at)));
  if (!first && !last) return undefined;
  return (
    presets(new Date()).find((preset) => preset.from === from && preset.to === to)?.label ??
    t("search.date.range", { from: first, to: last })
  );
}

function RangeForm({ range, onChange }: DateFilterProps) {
  const [from, setFrom] = useState(range.from ?? "");
  const [to, setTo] = useState(range.to ?? "");
  return (
    <Form onSubmit={() => onChange({ from, to })}>
      <div className={styles.pairs}>
        {presets(new Date()).map(({ label, ...preset }) => (
          <Button key={label} size="sm" onPress={() => onChange(preset)}>
            {label}
          </Button>
        ))}
      </div>
      <div className={styles.pairs}>
        <TextField type="date" size="sm" label={t("search.date.from")} value={from} onChange={setFrom} />
        <TextField type="date" size="sm" label={t("search.date.to")} value={to} onChange={setTo} min={from} />
      </div>
      <Button type="submit" variant="primary">
        {t("common.apply")}
      </Button>
    </Form>
  );
}

/** A chip that limits results by the day on which the conversation started. */
export function DateFilter({ range, onChange }: DateFilterProps) {
  const [isOpen, setOpen] = useState(false);
  const label = t("search.date.label");
  const value = describe(range);
  return (
    <Chip label={label} isSet={Boolean(value)} onRemove={() => onChange({ from: "", to: "" })}>
      <DialogTrigger isOpen={isOpen} onOpenChange={setOpen}>
        <ChipButton label={label} value={value} />
        <Popover label={label} padded>
          <RangeForm
            range={range}
            onChange={(next) => {
              setOpen(false);
              onChange(next);
            }}
          />
        </Popover>
      </DialogTrigger>
    </Chip>
  );
}
