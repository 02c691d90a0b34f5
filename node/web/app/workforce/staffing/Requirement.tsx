import { useState } from "react";
import type { Series } from "@/charts";
import { t } from "@/i18n";
import { Badge, Card, Panel, Select } from "@/ui";
import { DayPicker } from "../plans/DayPicker";
import { named } from "../plans/fields";
import { formatCount, formatHours, formatSeconds, seriesId, seriesName } from "../plans/format";
import { IntervalChart } from "../plans/IntervalChart";
import { MetricsTable } from "../plans/MetricsTable";
import styles from "../plans/Plans.module.css";
import { ServiceChart, serviceColumns } from "../plans/service";
import { agentHours, peak, type Staffing, toSchedule } from "./queries";

/** The required agents per interval, by simulation and by the Erlang formulas, and the service that they give. */
export function Requirement({ view, days }: { view: Staffing; days: string[] }) {
  const { plan, options, summary } = view;
  const [name, setName] = useState("");
  const group = plan.groups.find((group) => group.name === name);
  const totals = (model: "required" | "erlang_c" | "erlang_a") => plan.intervals.map((interval) => interval[model]);
  const series: Series[] = [{ label: t("planning.simulation"), values: group?.required ?? totals("required") }];
  // The formulas know queues, but not skill groups.
  if (!group)
    series.push({ label: "Erlang C", values: totals("erlang_c") }, { label: "Erlang A", values: totals("erlang_a") });
  if (options.shrinkage)
    series.push({
      label: t("planning.withShrinkage"),
      values: group?.with_shrinkage ?? toSchedule(view),
      isComparison: true,
    });
  const hours = series.map(({ label, values }) => `${label} ${formatHours(agentHours(view, values.map(Number)))}`);
  const axis = { grid: plan, zone: summary.time_zone, days };
  const groups = [{ id: "", label: t("planning.allGroups") }, ...named(plan.groups.map((group) => group.name))];
  return (
    <>
      <DayPicker days={days} />
      <Card
        title={t("planning.requiredAgents")}
        description={t("planning.requiredAgents.total", { hours: hours.join(" · ") })}
        action={
          <Select
            aria-label={t("planning.group")}
            className={styles.filter}
            items={groups}
            value={group?.name ?? ""}
            onChange={setName}
          />
        }
      >
        <IntervalChart {...axis} label={t("planning.requiredAgents")} unit="count" series={series} />
        {!group && <p className={styles.footnote}>{t("planning.erlang.hint")}</p>}
      </Card>
      <ServiceChart
        {...axis}
        intervals={plan.intervals.map(({ service }) => service)}
        goal={options.goals?.service_level}
        bandLabel={t("planning.confidenceInterval")}
      />
    </>
  );
}

export function Breakdown({ view }: { view: Staffing }) {
  const { groups, queues } = view.plan;
  function members({ agents, with_shrinkage }: (typeof groups)[number]) {
    const count = peak(with_shrinkage) - agents.length;
    return (
      <>
        {count > 0 && <Badge tone="danger">{t("planning.tooFew", { count })}</Badge>} {formatCount(agents.length)}
      </>
    );
  }
  return (
    <>
      <Panel title={t("planning.groups")} meta={t("planning.groups.hint")}>
        <MetricsTable
          label={t("planning.groups")}
          rows={groups}
          rowKey={({ name }) => name}
          columns={[
            [t("planning.group"), ({ name }) => name],
            [t("planning.members"), members],
            [t("planning.peakAgents"), ({ with_shrinkage }) => formatCount(peak(with_shrinkage))],
            [t("planning.agentHours"), ({ with_shrinkage }) => formatHours(agentHours(view, with_shrinkage))],
          ]}
        />
      </Panel>
      <Panel title={t("planning.queues")}>
        <MetricsTable
          label={t("planning.queues")}
          rows={queues}
          rowKey={seriesId}
          columns={[
            [t("planning.series"), seriesName],
            [t("planning.threshold"), ({ threshold_s }) => formatSeconds(threshold_s)],
            ...serviceColumns<(typeof queues)[number]>(({ service }) => service),
            [t("planning.peakBacklog"), ({ backlog }) => (backlog.length ? formatCount(peak(backlog)) : "–")],
            ["Erlang C", ({ erlang_c }) => formatHours(agentHours(view, erlang_c))],
            ["Erlang A", ({ erlang_a }) => formatHours(agentHours(view, erlang_a))],
          ]}
        />
      </Panel>
    </>
  );
}
