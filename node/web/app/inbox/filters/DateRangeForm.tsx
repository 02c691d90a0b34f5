import { useState } from "react";
import { t } from "@/i18n";
import { Button, Form, formatDate, TextField } from "@/ui";
import { type DateRange, dayOf, startOfDay } from "./dates";
import styles from "./Filters.module.css";

/** The lengths of the periods that end now, in hours. */
const RECENT = ["24", "168", "720", "2160"];

function describeRecent(hours: string): string {
  const count = Number(hours);
  return count > 24 && count % 24 === 0
    ? t("search.date.days", { count: count / 24 })
    : t("search.date.hours", { count });
}

function presets(now: Date) {
  const day = (months: number, date: number) =>
    dayOf(new Date(now.getFullYear(), now.getMonth() + months, date).getTime());
  return [
    { label: t("search.date.today"), from: day(0, now.getDate()), to: day(0, now.getDate()) },
    { label: t("search.date.yesterday"), from: day(0, now.getDate() - 1), to: day(0, now.getDate() - 1) },
    { label: t("search.date.thisMonth"), from: day(0, 1), to: day(1, 0) },
    { label: t("search.date.lastMonth"), from: day(-1, 1), to: day(0, 0) },
  ];
}

/** Returns the name or the days of a range, unless it is open at both ends. */
export function describeRange({ from, to, hours }: DateRange): string | undefined {
  if (hours) return describeRecent(hours);
  const [first, last] = [startOfDay(from), startOfDay(to)].map((at) => (at === undefined ? "" : formatDate(at)));
  if (!first && !last) return undefined;
  return (
    presets(new Date()).find((preset) => preset.from === from && preset.to === to)?.label ??
    t("search.date.range", { from: first, to: last })
  );
}

interface DateRangeFormProps {
  range: DateRange;
  onChange: (range: DateRange) => void;
  /** Offers only the periods that a view can keep. */
  isForView?: boolean;
}

export function DateRangeForm({ range, onChange, isForView }: DateRangeFormProps) {
  const [from, setFrom] = useState(range.from);
  const [to, setTo] = useState(range.to);
  return (
    <div className={styles.step}>
      <Form onSubmit={() => onChange({ from, to })}>
        <div className={styles.pairs}>
          {RECENT.map((hours) => (
            <Button key={hours} size="sm" onPress={() => onChange({ from: "", to: "", hours })}>
              {describeRecent(hours)}
            </Button>
          ))}
        </div>
        {!isForView && (
          <>
            <p className={styles.hint}>{t("search.date.fixedHint")}</p>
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
          </>
        )}
      </Form>
    </div>
  );
}
