import type { paths, Schemas } from "@kaiwa/sdk";
import { keepPreviousData, useMutation, useQuery } from "@tanstack/react-query";
import { CalendarCheck, Download } from "lucide-react";
import { Link } from "react-aria-components";
import { statusName, statusOf } from "@/agent/status";
import { Chart, Stat, Stats } from "@/charts";
import { saveFile } from "@/contacts/actions";
import { api, apiFetch, errorMessage, unwrap } from "@/data";
import { Loaded, SettingsPage } from "@/forms";
import { t } from "@/i18n";
import {
  Badge,
  Button,
  EmptyState,
  formatDuration,
  formatNumber,
  Panel,
  Select,
  Sheet,
  Table,
  toast,
  usePager,
} from "@/ui";
import { formatDayName, formatMonthDay, formatTimeRange, HOUR } from "@/workforce/calendar";
import styles from "./Reports.module.css";
import { Toolbar } from "./Toolbar";
import { toSearch, useReportUrl } from "./useReportUrl";

const REPORT = "/v1/workforce/adherence";
const INTERVALS = "/v1/workforce/adherence/intervals";
const GRACE_MINUTES = [0, 1, 2, 5, 10];

type Query = paths[typeof REPORT]["get"]["parameters"]["query"];
type Report = Schemas["AdherenceReport"];
type Totals = Schemas["AdherenceTotals"];

const percent = (share?: number | null) =>
  share == null ? "–" : formatNumber(share, { style: "percent", maximumFractionDigits: 1 });
/** Working time is counted in hours, because a day of work does not have 24. */
const duration = (ms: number) =>
  ms < 24 * HOUR ? formatDuration(ms) : t("ui.unit.hour", { count: Math.round(ms / (HOUR / 10)) / 10 });

const METRICS = [
  ["adherence", (totals: Totals) => percent(totals.adherence)],
  ["conformance", (totals: Totals) => percent(totals.conformance)],
  ["scheduled", (totals: Totals) => duration(totals.scheduled_ms)],
  ["out", (totals: Totals) => duration(totals.scheduled_ms - totals.adherent_ms)],
  ["scheduledWork", (totals: Totals) => duration(totals.scheduled_work_ms)],
  ["worked", (totals: Totals) => duration(totals.worked_ms)],
] as const;

export function AdherencePage() {
  const { query: shared, search, go } = useReportUrl();
  const { from, to, time_zone, agent, team } = shared;
  const grace = GRACE_MINUTES.find((minutes) => String(minutes) === search.get("grace")) ?? 0;
  const query: Query = { from, to, time_zone, agent, team, grace_minutes: grace };
  const result = useQuery({
    queryKey: ["reports", "adherence", query],
    queryFn: ({ signal }) => unwrap(api.GET(REPORT, { params: { query }, signal })) as Promise<Report>,
    placeholderData: keepPreviousData,
    staleTime: 0,
  });
  const opened = result.data?.agents.find(({ agent }) => agent === search.get("row"));
  return (
    <SettingsPage wide actions={<ExportButton path={REPORT} query={query} />}>
      <Toolbar dimensions={["agent", "team"]}>
        <Select
          size="sm"
          aria-label={t("reports.adherence.grace")}
          items={GRACE_MINUTES.map((id) => ({ id, label: t("reports.adherence.graceOf", { count: id }) }))}
          value={grace}
          onChange={(grace) => go({ grace })}
        />
      </Toolbar>
      <Loaded query={result}>
        {(report) =>
          report.agents.length ? (
            <>
              <Overview report={report} />
              <Agents agents={report.agents} />
            </>
          ) : (
            <EmptyState
              icon={CalendarCheck}
              title={t("reports.adherence.empty")}
              description={t("reports.adherence.empty.hint")}
            />
          )
        }
      </Loaded>
      {opened && (
        <Sheet isOpen title={opened.name} className={styles.sheet} onOpenChange={() => go({ row: undefined })}>
          <Intervals query={{ ...query, agent: opened.agent }} />
        </Sheet>
      )}
    </SettingsPage>
  );
}

function ExportButton({ path, query }: { path: string; query: Query }) {
  const download = useMutation({
    async mutationFn() {
      const response = await apiFetch(`${path}?${toSearch({ ...query, format: "csv" })}`);
      saveFile(`${path.split("/").at(-1)}_${query.from}_${query.to}.csv`, await response.blob());
    },
    onError: (error) => toast.error(errorMessage(error)),
  });
  return (
    <Button icon={Download} isPending={download.isPending} onPress={() => download.mutate()}>
      {t("reports.adherence.export")}
    </Button>
  );
}

function Overview({ report: { totals, days } }: { report: Report }) {
  const { go } = useReportUrl();
  const dates = Object.keys(days);
  const series = (["adherence", "conformance"] as const).map((id) => ({
    label: t(`reports.adherence.metric.${id}`),
    values: dates.map((date) => days[date]?.[id] ?? null),
  }));
  return (
    <>
      <Stats className={styles.sixStats}>
        {METRICS.map(([id, format]) => (
          <Stat
            key={id}
            label={t(`reports.adherence.metric.${id}`)}
            definition={t(`reports.adherence.definition.${id}`)}
            value={format(totals)}
          />
        ))}
      </Stats>
      {dates.length > 1 && (
        <Panel title={t("reports.adherence.byDay")}>
          <div className={styles.chart}>
            <Chart
              label={t("reports.adherence.byDay")}
              labels={dates.map(formatMonthDay)}
              series={series}
              format={percent}
              onSelect={(day) => go({ from: dates[day], to: dates[day], period: undefined })}
            />
          </div>
        </Panel>
      )}
    </>
  );
}

function Agents({ agents }: Pick<Report, "agents">) {
  const { href } = useReportUrl();
  const { rows, pager } = usePager(
    agents.toSorted((a, b) => (a.totals.adherence ?? 0) - (b.totals.adherence ?? 0)),
    25,
  );
  return (
    <Panel title={t("reports.adherence.byAgent")} meta={t("reports.adherence.order")}>
      <Table label={t("reports.adherence.byAgent")} className={styles.breakdown}>
        <thead>
          <tr>
            <th scope="col">{t("reports.by.agent")}</th>
            {METRICS.map(([id]) => (
              <th key={id} scope="col" data-numeric>
                {t(`reports.adherence.metric.${id}`)}
              </th>
            ))}
          </tr>
        </thead>
        <tbody>
          {rows.map(({ agent, name, totals }) => (
            <tr key={agent}>
              <th scope="row">{name}</th>
              {METRICS.map(([id, format]) => (
                <td key={id} data-numeric>
                  <Link className={styles.number} href={href({ row: agent })}>
                    {format(totals)}
                  </Link>
                </td>
              ))}
            </tr>
          ))}
        </tbody>
      </Table>
      {pager}
    </Panel>
  );
}

/** The intervals behind one agent's numbers, latest day first. */
function Intervals({ query }: { query: paths[typeof INTERVALS]["get"]["parameters"]["query"] }) {
  const { timeZone } = useReportUrl();
  const result = useQuery({
    queryKey: ["reports", "adherence", "intervals", query],
    queryFn: ({ signal }) =>
      unwrap(api.GET(INTERVALS, { params: { query }, signal })) as Promise<Schemas["AdherenceDay"][]>,
    gcTime: 0,
  });
  return (
    <div className={styles.days}>
      <ExportButton path={INTERVALS} query={query} />
      <Loaded query={result}>
        {(days) =>
          days.toReversed().map(({ date, totals, intervals }) => (
            <Panel
              key={date}
              title={formatDayName(date)}
              meta={t("reports.adherence.day", {
                adherence: percent(totals.adherence),
                conformance: percent(totals.conformance),
              })}
            >
              <Table label={formatDayName(date)}>
                <thead>
                  <tr>
                    <th scope="col">{t("reports.adherence.time")}</th>
                    <th scope="col">{t("reports.adherence.activity")}</th>
                    <th scope="col">{t("reports.intervals.status")}</th>
                    <th scope="col" data-numeric>
                      {t("reports.intervals.duration")}
                    </th>
                  </tr>
                </thead>
                <tbody>
                  {intervals.map(({ start_ms, end_ms, scheduled, presence, adherent }) => (
                    <tr key={start_ms}>
                      <td>{formatTimeRange(start_ms, end_ms, timeZone)}</td>
                      <td>{t(`reports.adherence.activity.${scheduled}`)}</td>
                      <td>
                        {statusName(statusOf(presence))}{" "}
                        {!adherent && scheduled !== "off" && (
                          <Badge tone="danger">{t("reports.adherence.metric.out")}</Badge>
                        )}
                      </td>
                      <td data-numeric>{duration(end_ms - start_ms)}</td>
                    </tr>
                  ))}
                </tbody>
              </Table>
            </Panel>
          ))
        }
      </Loaded>
    </div>
  );
}
