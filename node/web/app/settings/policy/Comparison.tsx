import type { Schemas } from "@kaiwa/sdk";
import { Hint, ItemTable } from "@/forms";
import { t } from "@/i18n";
import { Badge, formatDuration, formatNumber } from "@/ui";
import type { Policy } from "./model";

type Metrics = Schemas["ReplayMetrics"];
type Metric = keyof Metrics;

/** The direction in which each metric improves. */
const BETTER: Record<Metric, number> = {
  offered: 0,
  answered: 1,
  abandoned: -1,
  turned_away: -1,
  service_level: 1,
  average_speed_of_answer_ms: -1,
  wait_p90_ms: -1,
  wait_max_ms: -1,
};

function format(metric: Metric, value: number | null | undefined): string {
  if (value == null) return "—";
  if (metric === "service_level") return formatNumber(value, { style: "percent", maximumFractionDigits: 1 });
  return metric.endsWith("_ms") ? formatDuration(value) : formatNumber(value);
}

interface ComparisonProps {
  label: string;
  /** The headings of `first` and `second`. */
  names: readonly [string, string];
  /** A run is missing if the queue received nothing in it. */
  first?: Metrics;
  second?: Metrics;
  recorded?: Metrics;
}

/** Two simulated runs side by side. */
export function Comparison({ label, names, first, second, recorded }: ComparisonProps) {
  const column = (label: string, run?: Metrics) => ({ label, cell: (metric: Metric) => format(metric, run?.[metric]) });
  function change(metric: Metric) {
    const [from, to] = [first?.[metric], second?.[metric]];
    if (from == null || to == null || format(metric, from) === format(metric, to)) return null;
    const gain = (to - from) * BETTER[metric];
    const size = Math.abs(to - from);
    return (
      <Badge tone={gain === 0 ? "neutral" : gain > 0 ? "success" : "danger"}>
        {(to > from ? "+" : "−") +
          (metric === "service_level"
            ? t("policy.simulation.points", { count: Math.round(size * 1000) / 10 })
            : format(metric, size))}
      </Badge>
    );
  }
  return (
    <ItemTable
      label={label}
      items={first?.offered || second?.offered ? (Object.keys(BETTER) as Metric[]) : []}
      empty={t("policy.simulation.empty")}
      rowKey={(metric) => metric}
      columns={[
        { label, cell: (metric) => t(`policy.metric.${metric}`) },
        ...(recorded ? [{ ...column(t("policy.simulation.recorded"), recorded), isSecondary: true }] : []),
        column(names[0], first),
        column(names[1], second),
        { label: t("policy.simulation.change"), cell: change },
      ]}
    />
  );
}

/** Warns that a simulation cannot read messages, if a rule tests them. */
export function MessageHint({ policy }: { policy: Policy }) {
  const conditions = policy.rules.flatMap(({ conditions }) => [...(conditions?.all ?? []), ...(conditions?.any ?? [])]);
  return conditions.some(({ field }) => field === "message") && <Hint>{t("policy.simulation.noMessages")}</Hint>;
}
