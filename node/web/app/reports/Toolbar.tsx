import { Calendar, Globe, ListFilter } from "lucide-react";
import { type ReactNode, useState } from "react";
import { namedChoices, useDirectory, useResources } from "@/data";
import { PERIODS, timeZones } from "@/data/period";
import { t } from "@/i18n";
import {
  Button,
  channelLabel,
  Dialog,
  Menu,
  MenuItem,
  MenuSeparator,
  MenuTrigger,
  Picker,
  Select,
  Tag,
  TextField,
  usePrintJob,
} from "@/ui";
import { isDate } from "@/workforce/calendar";
import { formatPeriod } from "./format";
import { CHANNELS, COMPARISONS, type Dimension, dimensionsOf, LISTS, type Summary } from "./model";
import styles from "./Reports.module.css";
import { useReportUrl } from "./useReportUrl";

interface ToolbarProps {
  summary?: Summary;
  /** The filters to offer. Defaults to the report's. */
  dimensions?: readonly Dimension[];
  /** Replaces the choice of a period to compare with. */
  children?: ReactNode;
}

export function Toolbar({ summary, dimensions, children }: ToolbarProps) {
  const { report, query, period, timeZone, go } = useReportUrl();
  const isPrinting = usePrintJob(Boolean);
  const [isChoosingDates, setChoosingDates] = useState(false);
  return (
    <div className={styles.toolbar}>
      <MenuTrigger>
        <Button size="sm" icon={Calendar}>
          {(period === "custom" || isPrinting) && isDate(query.from) && isDate(query.to)
            ? formatPeriod(summary?.current ?? query)
            : t(`reports.period.${period}`)}
        </Button>
        <Menu placement="bottom start">
          {PERIODS.map((id) => (
            <MenuItem
              key={id}
              id={id}
              onAction={() => go({ period: id, from: undefined, to: undefined, interval: undefined })}
            >
              {t(`reports.period.${id}`)}
            </MenuItem>
          ))}
          <MenuSeparator />
          <MenuItem id="custom" onAction={() => setChoosingDates(true)}>
            {t("reports.period.custom")}
          </MenuItem>
        </Menu>
      </MenuTrigger>
      {children ?? (
        <Select
          size="sm"
          aria-label={t("reports.compare")}
          items={COMPARISONS.map((id) => ({ id, label: t(`reports.compare.${id}`) }))}
          value={query.compare ?? "previous"}
          onChange={(compare) => go({ compare })}
        />
      )}
      <Filters
        summary={summary}
        dimensions={dimensions ?? dimensionsOf(report)}
        takesLists={!dimensions && report !== "workload"}
      />
      <Picker
        label={t("reports.timeZone")}
        items={timeZones(timeZone)}
        selected={[timeZone]}
        onSelect={(zone) => go({ time_zone: zone })}
      >
        <Button size="sm" variant="ghost" icon={Globe} className={styles.zone}>
          {timeZone.replaceAll("_", " ")}
        </Button>
      </Picker>
      {isChoosingDates && <DatesDialog onClose={() => setChoosingDates(false)} />}
    </div>
  );
}

function DatesDialog({ onClose }: { onClose: () => void }) {
  const { query, go } = useReportUrl();
  const [from, setFrom] = useState(query.from);
  const [to, setTo] = useState(query.to);
  const error = to && to < from ? t("reports.dates.reversed") : undefined;
  function apply() {
    if (error) return;
    go({ from, to, period: undefined, interval: undefined });
    onClose();
  }
  const footer = (
    <>
      <Button slot="close">{t("common.cancel")}</Button>
      <Button type="submit" variant="primary">
        {t("common.apply")}
      </Button>
    </>
  );
  return (
    <Dialog isOpen size="sm" title={t("reports.period.custom")} onOpenChange={onClose} onSubmit={apply} footer={footer}>
      <TextField isRequired type="date" label={t("reports.dates.from")} value={from} onChange={setFrom} />
      <TextField
        isRequired
        type="date"
        label={t("reports.dates.to")}
        value={to}
        onChange={setTo}
        errorMessage={error}
      />
    </Dialog>
  );
}

interface FiltersProps {
  summary?: Summary;
  dimensions: readonly Dimension[];
  /** Whether a second value of a dimension is added to the first, instead of replacing it. */
  takesLists: boolean;
}

function Filters({ summary, dimensions, takesLists }: FiltersProps) {
  const { query, go } = useReportUrl();
  const directory = useDirectory().data;
  const named = (kind: string, items?: readonly { name: string }[]) =>
    namedChoices(kind, items).map(({ id, label }) => ({ key: id, label }));
  const known: Partial<Record<Dimension, { key: string; label: string }[]>> = {
    agent: directory?.agents.map(({ agent, name }) => ({ key: agent, label: name })),
    team: named("team", directory?.teams),
    queue: directory?.queues.map(({ queue, name }) => ({ key: queue, label: name })),
    channel: CHANNELS.map((key) => ({ key, label: channelLabel(key) })),
    tag: named("tag", useResources("tag").data),
    disposition: named("disposition", useResources("disposition").data),
  };
  const items = dimensions.flatMap((dimension) => {
    // The rows add what only history has, such as imported tags.
    const all = [...(known[dimension] ?? []), ...(summary?.by === dimension ? summary.rows : [])];
    const section = t(`reports.by.${dimension}`);
    return [...new Map(all.map(({ key, label }) => [key, label]))].map(([key, label]) => ({
      id: `${dimension}:${key}`,
      label,
      section,
    }));
  });
  const listOf = (dimension: Dimension) => (takesLists ? LISTS[dimension] : undefined);
  function keysOf(dimension: Dimension): string[] {
    const [one, list] = [query[dimension], listOf(dimension)];
    return one != null ? [one] : ((list && query[list]?.split(",")) ?? []);
  }
  function toggle(dimension: Dimension, key: string) {
    const [before, list] = [keysOf(dimension), listOf(dimension)];
    const keys = before.includes(key) ? before.filter((other) => other !== key) : [...before, key];
    if (list && keys.length > 1 && !keys.some((one) => one.includes(","))) {
      go({ [dimension]: undefined, [list]: keys.join(",") });
    } else {
      go({ [dimension]: keys.at(-1) });
    }
  }
  function select(id: string) {
    const dimension = dimensions.find((one) => id.startsWith(`${one}:`));
    if (dimension) toggle(dimension, id.slice(dimension.length + 1));
  }
  const active = dimensions.flatMap((dimension) =>
    keysOf(dimension).map((key) => ({ dimension, key, id: `${dimension}:${key}` })),
  );
  return (
    <>
      <Picker label={t("reports.filter")} items={items} selected={active.map(({ id }) => id)} onSelect={select}>
        <Button size="sm" icon={ListFilter} className="no-print">
          {t("reports.filter")}
        </Button>
      </Picker>
      {active.map(({ dimension, key, id }) => {
        const isId = dimension === "agent" || dimension === "queue";
        const fallback = key ? (isId ? t("common.unknown") : key) : t("common.none");
        const label = items.find((item) => item.id === id)?.label ?? fallback;
        return (
          <Tag
            key={id}
            isPlain
            onRemove={() => toggle(dimension, key)}
          >{`${t(`reports.by.${dimension}`)}: ${label}`}</Tag>
        );
      })}
    </>
  );
}
