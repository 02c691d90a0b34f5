import { Chart } from "@/charts";
import { serverNow } from "@/data";
import { Loaded } from "@/forms";
import { t } from "@/i18n";
import { Card } from "@/ui";
import { addDays, dateAt, daysFrom, formatDayName } from "../calendar";
import { findSeries, formatCount } from "../plans/format";
import { lastDay } from "../plans/PlanPage";
import { useHistory } from "./queries";
import { predictionBands, type SeriesProps } from "./useSeries";

const PAST_DAYS = 42;

/** The daily totals of the whole forecast, after the recent history. */
export function Outlook({ view: { summary }, series, picker }: SeriesProps) {
  const first = addDays(summary.start, -PAST_DAYS);
  const history = useHistory(first, lastDay(summary));
  const dates = daysFrom(first, PAST_DAYS + summary.days);
  const predictions = dates.map((_, index) => series.days[index - PAST_DAYS]?.contacts);
  const today = dateAt(serverNow(), summary.time_zone);
  const complete = findSeries(history.data, series)?.days.filter(({ date }) => date < today);
  const actual = new Map(complete?.map(({ date, contacts }) => [date, contacts]));
  return (
    <Card title={t("planning.dailyVolume")} description={t("planning.outlook.hint")} action={picker}>
      <Loaded query={history}>
        {() => (
          <Chart
            label={t("planning.outlook")}
            height={340}
            unit="count"
            format={formatCount}
            labels={dates.map(formatDayName)}
            series={[
              { label: t("workforce.page.forecast"), values: predictions.map((day) => day?.expected ?? null) },
              { label: t("planning.actual"), values: dates.map((date) => actual.get(date) ?? null) },
            ]}
            bands={predictionBands(predictions)}
          />
        )}
      </Loaded>
    </Card>
  );
}
