import type { Schemas } from "@kaiwa/sdk";
import { Chart, Stat, Stats } from "@/charts";
import { Loaded } from "@/forms";
import { t } from "@/i18n";
import { Badge, Banner, Card, Panel } from "@/ui";
import { formatDayName } from "../calendar";
import { findSeries, formatChange, formatCount, formatPercent } from "../plans/format";
import { MetricsTable } from "../plans/MetricsTable";
import styles from "../plans/Plans.module.css";
import { useAccuracy } from "./queries";
import type { SeriesProps } from "./useSeries";

export function Accuracy({ view, series, picker }: SeriesProps) {
  const name = ({ method }: Schemas["BacktestScore"]) => (
    <>
      {t(`planning.method.${method}`)}{" "}
      {method === series.method && <Badge tone="accent">{t("planning.method.used")}</Badge>}
      <small className={styles.detail}>{t(`planning.method.${method}.hint`)}</small>
    </>
  );
  return (
    <>
      <div className={styles.toolbar}>{picker}</div>
      <Loaded query={useAccuracy(view.summary.id)}>
        {(all) => <Measured accuracy={findSeries(all, series)?.accuracy} />}
      </Loaded>
      <Panel title={t("planning.backtest")} meta={t("planning.backtest.hint")}>
        <MetricsTable
          label={t("planning.backtest")}
          rows={series.backtest}
          rowKey={({ method }) => method}
          columns={[
            [t("planning.method"), name],
            [t("planning.dailyError"), ({ wape }) => formatPercent(wape)],
          ]}
        />
      </Panel>
    </>
  );
}

function Measured({ accuracy }: { accuracy: Schemas["ForecastAccuracy"] | undefined }) {
  if (!accuracy?.intervals) return <Banner tone="neutral">{t("planning.accuracy.empty")}</Banner>;
  const { days } = accuracy;
  return (
    <>
      <Stats>
        <Stat
          label={t("planning.dailyError")}
          definition={t("planning.dailyError.hint")}
          value={formatPercent(accuracy.daily_wape)}
          detail={t("planning.intervalError", { error: formatPercent(accuracy.wape) })}
        />
        <Stat label={t("planning.bias")} definition={t("planning.bias.hint")} value={formatChange(accuracy.bias)} />
        <Stat
          label={t("planning.within80")}
          value={formatPercent(accuracy.coverage_80)}
          detail={t("planning.within95", { share: formatPercent(accuracy.coverage_95) })}
        />
        <Stat label={t("planning.handleTimeError")} value={formatPercent(accuracy.handle_time_wape)} />
      </Stats>
      <Card title={t("planning.accuracy.chart")}>
        <Chart
          label={t("planning.accuracy.chart")}
          kind="bar"
          unit="count"
          height={180}
          format={formatCount}
          labels={days.map(({ date }) => formatDayName(date))}
          series={[
            { label: t("planning.actual"), values: days.map(({ actual }) => actual) },
            { label: t("workforce.page.forecast"), values: days.map(({ expected }) => expected), isComparison: true },
          ]}
        />
      </Card>
    </>
  );
}
