import type { Schemas } from "@kaiwa/sdk";
import type { ReactNode } from "react";
import type { Band } from "@/charts";
import { t } from "@/i18n";
import { Select } from "@/ui";
import { type SeriesKey, seriesId, seriesName, sum } from "../plans/format";
import styles from "../plans/Plans.module.css";
import { useParameters } from "../useParameters";

/** The props of a tab that shows one series of a forecast. */
export interface SeriesProps {
  view: Schemas["ForecastView"];
  series: Schemas["SeriesForecast"];
  picker: ReactNode;
}

/** Returns the queue and channel in the URL, or else the busiest one, and a control to choose another. */
export function useSeries<Item extends SeriesKey>(all: Item[], volumes: (item: Item) => number[]) {
  const [search, change] = useParameters();
  const series =
    all.find((item) => seriesId(item) === search.get("series")) ??
    all.toSorted((a, b) => sum(volumes(b)) - sum(volumes(a)))[0];
  const picker = (
    <Select
      aria-label={t("planning.series")}
      className={styles.filter}
      items={all.map((item) => ({ id: seriesId(item), label: seriesName(item) }))}
      value={series && seriesId(series)}
      onChange={(id) => change({ series: id })}
    />
  );
  return { series, picker };
}

type Bounds = Schemas["VolumePrediction"] | Schemas["HandleTimeBounds"];

/** Returns the 80% and 95% bands. `scale` converts the bounds to the unit of the chart. */
export function predictionBands(points: (Bounds | null | undefined)[], scale = 1): Band[] {
  return ([80, 95] as const).map((level) => ({
    label: t("planning.predictionInterval", { level }),
    low: points.map((point) => (point ? point[`lower_${level}`] * scale : null)),
    high: points.map((point) => (point ? point[`upper_${level}`] * scale : null)),
  }));
}
