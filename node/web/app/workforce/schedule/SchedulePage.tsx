import { ArrowRight, CalendarRange, EyeOff, Undo2, WandSparkles } from "lucide-react";
import { Stat, Stats } from "@/charts";
import { api } from "@/data";
import { Loaded, useAction } from "@/forms";
import { t } from "@/i18n";
import { useCommands } from "@/navigation/commands";
import { Banner, Button, EmptyState, IconButton, LinkButton, MenuItem } from "@/ui";
import { formatHours, formatPercent, sum } from "../plans/format";
import { coversWeek, type Planning, PlanPage, WithPlanning } from "../plans/PlanPage";
import styles from "../plans/Plans.module.css";
import { PlanTabs } from "../plans/PlanTabs";
import { PATHS } from "../plans/queries";
import { useStartJob } from "../plans/useStartJob";
import { useParameters } from "../useParameters";
import { Predictions } from "./Predictions";
import { PublishButton, StatusBadge, unpublish } from "./publishing";
import { Roster } from "./Roster";
import { paidHours } from "./shifts";
import { type Editor, type Schedule, useEditor } from "./useEditor";
import { Violations } from "./Violations";

/** Each schedule has its own unsaved edits and undo history. */
const KeyedSchedule = (planning: Planning) => <ScheduleWeek key={planning.plan?.id} {...planning} />;

export const SchedulePage = () => <WithPlanning step="schedule" page={KeyedSchedule} />;

function ScheduleWeek(planning: Planning) {
  const { week, plan, versions, isBusy, canManage } = planning;
  const staffing = versions.staffing.find((one) => coversWeek(one, week))?.id ?? "";
  const otherPublished = versions.schedule.find((one) => one.published && one !== plan);
  const editor = useEditor(plan?.id);
  const view = editor.query.data;
  const [, change] = useParameters();
  const [dialog, run] = useAction();
  const body = { staffing_plan: staffing, start: week, seed: versions.schedule.length };
  const generate = useStartJob(() => api.POST(PATHS.schedule, { body }), isBusy);
  useCommands(
    [
      {
        id: "schedule.undo",
        label: t("common.undo"),
        group: t("shell.group.general"),
        shortcut: "mod+z",
        run: editor.undo,
      },
    ],
    editor.canUndo,
  );

  const actions = view && (
    <>
      <StatusBadge view={view} isSaving={editor.isSaving} />
      {canManage && (
        <IconButton
          icon={Undo2}
          label={t("common.undo")}
          shortcut="mod+z"
          isDisabled={!editor.canUndo}
          onPress={editor.undo}
        />
      )}
      {canManage && <PublishButton view={view} isSaving={editor.isSaving} replacesOther={Boolean(otherPublished)} />}
    </>
  );
  const question = {
    title: t("planning.unpublish.title"),
    body: t("planning.unpublish.body"),
    confirmLabel: t("planning.unpublish"),
  };
  const menuItems = (
    <>
      <MenuItem icon={WandSparkles} isDisabled={!staffing || generate.isPending} onAction={generate.onPress}>
        {t("planning.schedule.again")}
      </MenuItem>
      {plan?.published && (
        <MenuItem icon={EyeOff} onAction={() => run(() => unpublish(plan.id), { question })}>
          {t("planning.unpublish")}
        </MenuItem>
      )}
    </>
  );
  const empty = {
    className: styles.empty,
    icon: CalendarRange,
    tone: "accent",
    title: t("planning.schedule.empty"),
  } as const;
  return (
    <PlanPage planning={planning} actions={actions} menuItems={menuItems}>
      {otherPublished && (
        <Banner
          action={
            <Button size="sm" onPress={() => change({ plan: otherPublished.id })}>
              {t("planning.schedule.showPublished")}
            </Button>
          }
        >
          {t("planning.schedule.otherPublished")}
        </Banner>
      )}
      {plan && staffing && plan.source !== staffing && !isBusy && (
        <Banner
          action={
            canManage && (
              <Button size="sm" {...generate}>
                {t("planning.schedule.again")}
              </Button>
            )
          }
        >
          {t("planning.schedule.stale")}
        </Banner>
      )}
      {plan ? (
        <Loaded query={editor.query}>{(view) => <Results view={view} editor={editor} planning={planning} />}</Loaded>
      ) : staffing ? (
        <EmptyState
          {...empty}
          description={t("planning.schedule.emptyHint")}
          action={
            <>
              <LinkButton href={`/workforce/contracts?week=${week}`}>{t("planning.open.contracts")}</LinkButton>
              {canManage && (
                <Button variant="primary" icon={WandSparkles} {...generate}>
                  {t("planning.schedule.new")}
                </Button>
              )}
            </>
          }
        />
      ) : (
        <EmptyState
          {...empty}
          description={t("planning.schedule.needsStaffing")}
          action={
            <LinkButton variant="primary" iconEnd={ArrowRight} href={`/workforce/staffing?week=${week}`}>
              {t("planning.open.staffing")}
            </LinkButton>
          }
        />
      )}
      {dialog}
    </PlanPage>
  );
}

function Results(props: { view: Schedule; editor: Editor; planning: Planning }) {
  const { view, editor, planning } = props;
  const hours = (kind: "required" | "understaffed" | "overstaffed") =>
    sum(view.coverage.map((group) => group[`${kind}_hours`]));
  return (
    <>
      <Stats>
        <Stat
          label={t("planning.coverage")}
          definition={t("planning.coverage.hint")}
          value={hours("required") ? formatPercent(1 - hours("understaffed") / hours("required")) : null}
        />
        <Stat label={t("planning.understaffed")} value={formatHours(hours("understaffed"))} />
        <Stat label={t("planning.overstaffed")} value={formatHours(hours("overstaffed"))} />
        <Stat label={t("planning.paidHours")} value={formatHours(paidHours(editor.shifts))} />
      </Stats>
      <PlanTabs
        tabs={[
          { id: "shifts", label: t("planning.shifts"), content: <Roster {...props} /> },
          {
            id: "rules",
            label: t("planning.violations"),
            count: view.violations.length,
            content: <Violations view={view} />,
          },
          {
            id: "service",
            label: t("planning.predictedService"),
            content: <Predictions view={view} planning={planning} />,
          },
        ]}
      />
    </>
  );
}
