import { useQuery } from "@tanstack/react-query";
import { ArrowRight, Calculator, Target, UsersRound } from "lucide-react";
import { Stat, Stats } from "@/charts";
import { api } from "@/data";
import { isEqual, Loaded } from "@/forms";
import { t } from "@/i18n";
import { Banner, Button, EmptyState, LinkButton, MenuItem } from "@/ui";
import { daysFrom } from "../calendar";
import { formatBounds, formatCount, formatHours, formatPercent } from "../plans/format";
import { coversWeek, type Planning, PlanPage, WithPlanning } from "../plans/PlanPage";
import styles from "../plans/Plans.module.css";
import { PlanTabs } from "../plans/PlanTabs";
import { PATHS } from "../plans/queries";
import { Warnings } from "../plans/service";
import { useStartJob } from "../plans/useStartJob";
import { agentHours, peak, type Staffing, staffingQuery, toSchedule } from "./queries";
import { Breakdown, Requirement } from "./Requirement";
import { WhatIf } from "./WhatIf";

export const StaffingPage = () => <WithPlanning step="staffing" page={StaffingWeek} />;

function StaffingWeek(planning: Planning) {
  const { week, plan, versions, settings, isBusy, canManage } = planning;
  const forecast = versions.forecast.find((one) => coversWeek(one, week))?.id ?? "";
  const query = useQuery(staffingQuery(plan?.id));
  const start = useStartJob(() => api.POST(PATHS.staffing, { body: { forecast, start: week } }), isBusy);
  const calculate = canManage && forecast && (
    <Button variant="primary" icon={Calculator} {...start}>
      {t(plan ? "planning.staffing.again" : "planning.staffing.new")}
    </Button>
  );
  const isStale =
    forecast && query.data && (plan?.source !== forecast || !isEqual(query.data.options, settings.staffing));
  const goalsPath = `/workforce/goals?week=${week}`;
  const { goals, shrinkage } = settings.staffing;
  const empty = {
    className: styles.empty,
    icon: UsersRound,
    tone: "accent",
    title: t("planning.staffing.empty"),
  } as const;
  return (
    <PlanPage
      planning={planning}
      actions={calculate}
      menuItems={
        <MenuItem icon={Target} href={goalsPath}>
          {t("planning.open.goals")}
        </MenuItem>
      }
    >
      {isStale && !isBusy && <Banner>{t("planning.staffing.stale")}</Banner>}
      {plan ? (
        <Loaded query={query}>{(view) => <Results view={view} planning={planning} />}</Loaded>
      ) : forecast ? (
        <EmptyState
          {...empty}
          description={t("planning.staffing.emptyHint", {
            level: formatPercent(goals?.service_level),
            occupancy: formatPercent(goals?.max_occupancy),
            shrinkage: formatPercent(shrinkage),
          })}
          action={
            <>
              <LinkButton href={goalsPath}>{t("planning.open.goals")}</LinkButton>
              {calculate}
            </>
          }
        />
      ) : (
        <EmptyState
          {...empty}
          description={t("planning.staffing.needsForecast")}
          action={
            <LinkButton variant="primary" iconEnd={ArrowRight} href={`/workforce/forecast?week=${week}`}>
              {t("planning.open.forecast")}
            </LinkButton>
          }
        />
      )}
    </PlanPage>
  );
}

function Results({ view, planning }: { view: Staffing; planning: Planning }) {
  const { plan, options } = view;
  const members = new Set(plan.groups.flatMap(({ agents }) => agents)).size;
  const most = peak(toSchedule(view));
  return (
    <>
      <Warnings warnings={plan.warnings} />
      <Stats>
        <Stat
          label={t("planning.peakAgents")}
          value={formatCount(most)}
          tone={most > members ? "danger" : undefined}
          detail={t("planning.available", { count: members })}
        />
        <Stat
          label={t("planning.agentHours")}
          value={formatHours(agentHours(view))}
          detail={t("planning.includesShrinkage", { shrinkage: formatPercent(options.shrinkage) })}
        />
        {(["service_level", "abandonment"] as const).map((rate) => (
          <Stat
            key={rate}
            label={t(`planning.${rate}`)}
            definition={t("planning.estimate.hint", { count: plan.simulated_conversations })}
            value={formatPercent(plan.service?.[rate].mean)}
            detail={plan.service && t("planning.estimate.bounds", { bounds: formatBounds(plan.service[rate]) })}
          />
        ))}
      </Stats>
      <PlanTabs
        tabs={[
          {
            id: "agents",
            label: t("planning.requiredAgents"),
            content: <Requirement view={view} days={daysFrom(planning.week)} />,
          },
          { id: "groups", label: t("planning.breakdown"), content: <Breakdown view={view} /> },
          { id: "what-if", label: t("planning.whatIf"), content: <WhatIf baseline={view} planning={planning} /> },
        ]}
      />
    </>
  );
}
