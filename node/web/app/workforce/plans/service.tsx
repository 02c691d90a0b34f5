/** The displays of simulated service that staffing plans and schedules share. */
import type { Schemas } from "@kaiwa/sdk";
import { t } from "@/i18n";
import { Banner, Card } from "@/ui";
import { formatBounds, formatPercent, type SeriesKey, seriesName } from "./format";
import { type Grid, IntervalChart } from "./IntervalChart";
import styles from "./Plans.module.css";

type Service = Schemas["PredictedService"] | null | undefined;

function Estimate({ rate }: { rate: Schemas["RateEstimate"] | undefined }) {
  return (
    <>
      {formatPercent(rate?.mean)}
      {rate && <small className={styles.detail}>{formatBounds(rate)}</small>}
    </>
  );
}

/** Returns the columns of `MetricsTable` for the service level and abandonment. */
export function serviceColumns<Row>(serviceOf: (row: Row) => Service) {
  return (["service_level", "abandonment"] as const).map(
    (rate) => [t(`planning.${rate}`), (row: Row) => <Estimate key={rate} rate={serviceOf(row)?.[rate]} />] as const,
  );
}

interface ServiceChartProps {
  intervals: Service[];
  goal: number | undefined;
  bandLabel: string;
  grid: Grid;
  zone: string;
  days: string[];
}

export function ServiceChart({ intervals, goal, bandLabel, ...props }: ServiceChartProps) {
  const level = (end: keyof Schemas["RateEstimate"]) => intervals.map((service) => service?.service_level[end] ?? null);
  return (
    <Card title={t("planning.predictedService")}>
      <IntervalChart
        {...props}
        label={t("planning.predictedService")}
        height={200}
        range={[0, 1]}
        format={formatPercent}
        series={[
          { label: t("planning.service_level"), values: level("mean") },
          { label: t("planning.abandonment"), values: intervals.map((service) => service?.abandonment.mean ?? null) },
          { label: t("planning.goal"), values: intervals.map(() => goal ?? null), isComparison: true },
        ]}
        bands={[{ label: bandLabel, low: level("low"), high: level("high") }]}
      />
    </Card>
  );
}

type Warning = SeriesKey & { kind: Schemas["StaffingWarningKind"] | Schemas["ForecastWarningKind"] };

export function Warnings({ warnings }: { warnings: Warning[] }) {
  if (!warnings.length) return null;
  return (
    <Banner tone="warning">
      {[...Map.groupBy(warnings, ({ kind }) => kind)].map(([kind, affected]) => (
        <p key={kind}>{t(`planning.warning.${kind}`, { series: [...new Set(affected.map(seriesName))].join(", ") })}</p>
      ))}
    </Banner>
  );
}
