import type { Schemas } from "@kaiwa/sdk";
import { useQueries } from "@tanstack/react-query";
import { api } from "@/data";
import { isEqual } from "@/forms";
import { t } from "@/i18n";
import { Badge, Card, ErrorState, Panel } from "@/ui";
import { daysFrom } from "../calendar";
import { DayPicker } from "../plans/DayPicker";
import { formatChange, formatCount, formatHours } from "../plans/format";
import { IntervalChart } from "../plans/IntervalChart";
import { JobStatus } from "../plans/JobStatus";
import { MetricsTable } from "../plans/MetricsTable";
import type { Planning } from "../plans/PlanPage";
import styles from "../plans/Plans.module.css";
import { PATHS, startJob } from "../plans/queries";
import { AddScenario, DeleteScenario, distinctScenarios, scenarioName } from "../plans/scenarios";
import { serviceColumns } from "../plans/service";
import { agentHours, peak, type Staffing, staffingQuery, toSchedule } from "./queries";

/** Compares a staffing plan with the scenarios that have the same forecast and period. */
export function WhatIf({ baseline, planning }: { baseline: Staffing; planning: Planning }) {
  const { source, start, days, time_zone } = baseline.summary;
  const scenarios = planning
    .plansOf("staffing")
    .filter((plan) => plan.scenario && plan.source === source && plan.start === start && plan.days === days);
  const results = useQueries({ queries: distinctScenarios(scenarios).map(({ id }) => staffingQuery(id)) });
  const failed = results.find(({ error }) => error);
  const rows = [baseline, ...results.flatMap(({ data }) => data ?? [])];
  const week = daysFrom(planning.week);
  const simulate = (scenario: Schemas["PlanningScenario"]) =>
    startJob(api.POST(PATHS.staffing, { body: { forecast: source ?? "", start, days, scenario } }));

  function name({ summary, options }: Staffing) {
    const hasSameGoals = isEqual({ ...options, what_if: null }, { ...baseline.options, what_if: null });
    return (
      <>
        {scenarioName(summary)} {!hasSameGoals && <Badge tone="warning">{t("planning.scenario.otherGoals")}</Badge>}
      </>
    );
  }

  function hours(view: Staffing) {
    const change = agentHours(view) / agentHours(baseline) - 1;
    return (
      <>
        {formatHours(agentHours(view))}
        {Boolean(change) && <small className={styles.detail}>{formatChange(change)}</small>}
      </>
    );
  }

  return (
    <>
      <JobStatus jobs={planning.jobs.filter(({ kind, summary }) => kind === "staffing" && summary.scenario)} />
      <Panel
        title={t("planning.scenarios")}
        meta={t("planning.scenarios.staffing")}
        action={planning.canManage && <AddScenario start={simulate} />}
      >
        <MetricsTable
          label={t("planning.scenarios")}
          rows={rows}
          rowKey={({ summary }) => summary.id}
          columns={[
            [t("planning.scenario"), name],
            [t("planning.peakAgents"), (view) => formatCount(peak(toSchedule(view)))],
            [t("planning.agentHours"), hours],
            ...serviceColumns<Staffing>(({ plan }) => plan.service),
            ["", ({ summary }) => planning.canManage && <DeleteScenario kind="staffing" plan={summary} />],
          ]}
        />
        {failed && <ErrorState compact error={failed.error} onRetry={failed.refetch} />}
      </Panel>
      {rows.length > 1 && (
        <Card title={t("planning.requiredAgents")} action={<DayPicker days={week} />}>
          <IntervalChart
            label={t("planning.requiredAgents")}
            unit="count"
            grid={baseline.plan}
            zone={time_zone}
            days={week}
            series={rows.map((view) => ({ label: scenarioName(view.summary), values: toSchedule(view) }))}
          />
        </Card>
      )}
    </>
  );
}
