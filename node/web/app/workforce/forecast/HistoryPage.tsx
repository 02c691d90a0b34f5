import { History, Upload } from "lucide-react";
import { useState } from "react";
import { Chart } from "@/charts";
import { api, serverNow, unwrap, useCan } from "@/data";
import { Loaded, SettingsPage, useAction } from "@/forms";
import { t } from "@/i18n";
import { Button, Card, EmptyState, Panel } from "@/ui";
import { addDays, dateAt, daysFrom, formatDateRange, formatDayName } from "../calendar";
import { formatCount, seriesId, seriesName } from "../plans/format";
import { MetricsTable } from "../plans/MetricsTable";
import styles from "../plans/Plans.module.css";
import { useSettings } from "../plans/queries";
import { AdjustmentDialog } from "./AdjustmentDialog";
import { ImportDialog } from "./ImportDialog";
import { type Adjustment, useHistory, useImports } from "./queries";
import { useSeries } from "./useSeries";

const SHOWN_DAYS = 364;

export function HistoryPage() {
  const canManage = useCan("workforce:manage");
  const [isImporting, setImporting] = useState(false);
  const action = canManage && (
    <Button variant="primary" icon={Upload} onPress={() => setImporting(true)}>
      {t("planning.import")}
    </Button>
  );
  return (
    <SettingsPage wide actions={action}>
      <Loaded query={useSettings()}>
        {({ settings }) => (
          <>
            <DailyHistory zone={settings.time_zone} canManage={canManage} />
            <Imports zone={settings.time_zone} canManage={canManage} />
          </>
        )}
      </Loaded>
      {isImporting && <ImportDialog onClose={() => setImporting(false)} />}
    </SettingsPage>
  );
}

function DailyHistory({ zone, canManage }: { zone: string; canManage: boolean }) {
  const today = dateAt(serverNow(), zone);
  const first = addDays(today, 1 - SHOWN_DAYS);
  const history = useHistory(first, today);
  const { series, picker } = useSeries(history.data ?? [], ({ days }) => days.map(({ contacts }) => contacts));
  const [exclusion, setExclusion] = useState<Adjustment>();
  if (!series) {
    return (
      <Loaded query={history}>
        {() => (
          <EmptyState
            className={styles.empty}
            icon={History}
            title={t("planning.history.empty")}
            description={t("planning.forecast.emptyHint")}
          />
        )}
      </Loaded>
    );
  }
  const { queue, channel, days } = series;
  const volumes = new Map(days.map(({ date, contacts }) => [date, contacts]));
  const dates = daysFrom(first, SHOWN_DAYS).filter((date) => date >= (days[0]?.date ?? first));
  const exclude = (date = today) => setExclusion({ kind: "exclude", from: date, to: date, queue, channel });
  return (
    <Card title={t("planning.dailyVolume")} description={canManage && t("planning.history.hint")} action={picker}>
      <Chart
        label={t("planning.dailyVolume")}
        kind="bar"
        unit="count"
        labels={dates.map(formatDayName)}
        series={[{ label: t("planning.volume"), values: dates.map((date) => volumes.get(date) ?? 0) }]}
        onSelect={canManage ? (index) => exclude(dates[index]) : undefined}
      />
      {exclusion && <AdjustmentDialog initial={exclusion} onClose={() => setExclusion(undefined)} />}
    </Card>
  );
}

function Imports({ zone, canManage }: { zone: string; canManage: boolean }) {
  const imports = useImports().data;
  const [dialog, run] = useAction();
  if (!imports?.length) return null;
  const question = {
    title: t("planning.imports.delete"),
    body: t("planning.imports.deleteBody"),
    confirmLabel: t("common.delete"),
  };
  const remove = () => run(() => unwrap(api.DELETE("/v1/workforce/history/import")), { question });
  return (
    <Panel
      title={t("planning.imports")}
      action={
        canManage && (
          <Button size="sm" onPress={remove}>
            {t("common.delete")}
          </Button>
        )
      }
    >
      <MetricsTable
        label={t("planning.imports")}
        rows={imports}
        rowKey={seriesId}
        columns={[
          [t("planning.series"), seriesName],
          [
            t("planning.period"),
            ({ from_ms, until_ms }) => formatDateRange(dateAt(from_ms, zone), dateAt(until_ms - 1, zone)),
          ],
          [t("planning.volume"), ({ contacts }) => formatCount(contacts)],
        ]}
      />
      {dialog}
    </Panel>
  );
}
