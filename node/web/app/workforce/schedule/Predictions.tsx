import type { Schemas } from "@kaiwa/sdk";
import { useQueries } from "@tanstack/react-query";
import { FlaskConical } from "lucide-react";
import { api, unwrap } from "@/data";
import { useAction } from "@/forms";
import { t } from "@/i18n";
import { Badge, Button, EmptyState, ErrorState, Panel } from "@/ui";
import { daysFrom } from "../calendar";
import { DayPicker } from "../plans/DayPicker";
import { seriesId, seriesName } from "../plans/format";
import { JobStatus } from "../plans/JobStatus";
import { MetricsTable } from "../plans/MetricsTable";
import type { Planning } from "../plans/PlanPage";
import { byId, isActive, PATHS, type Plan, startJob } from "../plans/queries";
import { AddScenario, DeleteScenario, distinctScenarios, scenarioName } from "../plans/scenarios";
import { ServiceChart, serviceColumns, Warnings } from "../plans/service";
import type { Schedule } from "./useEditor";

type Prediction = Schemas["PredictionView"];

const predictionQuery = ({ id }: Plan) => ({
  queryKey: ["prediction", id],
  queryFn: () => unwrap(api.GET("/v1/workforce/predictions/{id}", byId(id))),
  staleTime: Infinity,
});

/** The service that the shifts give in a simulation, as planned and in what-if scenarios. */
export function Predictions({ view, planning }: { view: Schedule; planning: Planning }) {
  const schedule = view.summary.id;
  const { canManage, settings } = planning;
  const [, run] = useAction();
  const plans = distinctScenarios(planning.plansOf("prediction").filter(({ source }) => source === schedule));
  const results = useQueries({ queries: plans.map(predictionQuery) });
  const rows = results.flatMap(({ data }) => data ?? []);
  const failed = results.find(({ error }) => error);
  const baseline = rows.find(({ summary }) => !summary.scenario);
  const jobs = planning.jobs.filter(({ summary }) => summary.source === schedule);
  const start = (scenario?: Schemas["PlanningScenario"]) =>
    startJob(api.POST(PATHS.prediction, { body: { schedule, scenario } }));
  const simulate = canManage && (
    <Button size="sm" icon={FlaskConical} isDisabled={jobs.some(isActive)} onPress={() => run(start)}>
      {t("planning.prediction.new")}
    </Button>
  );
  const name = ({ summary, schedule_version }: Prediction) => (
    <>
      {scenarioName(summary)}{" "}
      {schedule_version !== view.version && <Badge tone="warning">{t("planning.prediction.stale")}</Badge>}
    </>
  );
  return (
    <>
      <JobStatus jobs={jobs} />
      {plans.length ? (
        <Panel
          title={t("planning.scenarios")}
          meta={t("planning.scenarios.schedule")}
          action={
            canManage && (
              <>
                {simulate}
                <AddScenario start={start} />
              </>
            )
          }
        >
          <MetricsTable
            label={t("planning.scenarios")}
            rows={rows}
            rowKey={({ summary }) => summary.id}
            columns={[
              [t("planning.scenario"), name],
              ...serviceColumns<Prediction>(({ evaluation }) => evaluation.service),
              ["", ({ summary }) => canManage && <DeleteScenario kind="prediction" plan={summary} />],
            ]}
          />
          {failed && <ErrorState compact error={failed.error} onRetry={failed.refetch} />}
        </Panel>
      ) : (
        <EmptyState
          icon={FlaskConical}
          title={t("planning.prediction.empty")}
          description={t("planning.prediction.emptyHint")}
          action={simulate}
        />
      )}
      {baseline && <Details prediction={baseline} goal={settings.staffing.goals?.service_level} />}
    </>
  );
}

function Details({ prediction, goal }: { prediction: Prediction; goal: number | undefined }) {
  const { summary, evaluation } = prediction;
  const days = daysFrom(summary.start);
  return (
    <>
      <Warnings warnings={evaluation.warnings} />
      <DayPicker days={days} />
      <ServiceChart
        grid={prediction}
        zone={summary.time_zone}
        days={days}
        intervals={evaluation.intervals}
        goal={goal}
        bandLabel={t("planning.predictionInterval", { level: 95 })}
      />
      <Panel title={t("planning.queues")}>
        <MetricsTable
          label={t("planning.queues")}
          rows={evaluation.queues}
          rowKey={seriesId}
          columns={[
            [t("planning.series"), seriesName],
            ...serviceColumns<Schemas["QueueEvaluation"]>(({ service }) => service),
          ]}
        />
      </Panel>
    </>
  );
}
