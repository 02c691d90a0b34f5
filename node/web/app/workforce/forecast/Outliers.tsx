import type { Schemas } from "@kaiwa/sdk";
import { CircleCheck } from "lucide-react";
import { useCan } from "@/data";
import { useAction } from "@/forms";
import { t } from "@/i18n";
import { Badge, Button, EmptyState, Panel } from "@/ui";
import { formatDateRange } from "../calendar";
import { formatCount, type SeriesKey, seriesId, seriesName } from "../plans/format";
import { MetricsTable } from "../plans/MetricsTable";
import { type Adjustment, changeAdjustments, useAdjustments } from "./queries";

type Outlier = Schemas["ForecastOutlier"] & SeriesKey;

function excludes(adjustment: Adjustment, { date, queue, channel }: Outlier): boolean {
  const isSameSeries = (adjustment.queue ?? queue) === queue && (adjustment.channel ?? channel) === channel;
  return adjustment.kind === "exclude" && adjustment.from <= date && date <= adjustment.to && isSameSeries;
}

const exclude = ({ date, queue, channel }: Outlier) =>
  changeAdjustments(({ adjustments }) => ({
    adjustments: [...adjustments, { kind: "exclude", from: date, to: date, queue, channel }],
  }));

export function Outliers({ outliers }: { outliers: Outlier[] }) {
  const canManage = useCan("workforce:manage");
  const saved = useAdjustments().data?.adjustments;
  const [, run] = useAction();
  if (!outliers.length) return <EmptyState icon={CircleCheck} tone="success" title={t("planning.outliers.empty")} />;
  function action(outlier: Outlier) {
    if (saved?.some((adjustment) => excludes(adjustment, outlier))) return <Badge>{t("planning.excluded")}</Badge>;
    return (
      canManage && (
        <Button size="sm" onPress={() => run(() => exclude(outlier))}>
          {t("planning.exclude")}
        </Button>
      )
    );
  }
  return (
    <Panel title={t("planning.outliers")} meta={t("planning.outliers.hint")}>
      <MetricsTable
        label={t("planning.outliers")}
        rows={outliers.toSorted((a, b) => b.date.localeCompare(a.date))}
        rowKey={(outlier) => outlier.date + seriesId(outlier)}
        columns={[
          [t("planning.series"), seriesName],
          [t("planning.day"), ({ date }) => formatDateRange(date, date)],
          [t("planning.actual"), ({ actual }) => formatCount(actual)],
          [t("planning.normal"), ({ expected }) => formatCount(expected)],
          ["", action],
        ]}
      />
    </Panel>
  );
}
