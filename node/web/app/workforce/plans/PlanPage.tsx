import type { Schemas } from "@kaiwa/sdk";
import { Check, Ellipsis, Trash2 } from "lucide-react";
import type { ComponentType, ReactNode } from "react";
import { Link } from "react-aria-components";
import { api, unwrap, useCan } from "@/data";
import { Loaded, SettingsPage, useAction } from "@/forms";
import { t } from "@/i18n";
import {
  formatDateTime,
  formatRelative,
  IconButton,
  Menu,
  MenuItem,
  MenuSection,
  MenuSeparator,
  MenuTrigger,
} from "@/ui";
import { addDays, formatDateRange, mondayOf } from "../calendar";
import { useParameters } from "../useParameters";
import { useWeek, WeekPicker } from "../WeekPicker";
import { JobStatus } from "./JobStatus";
import styles from "./Plans.module.css";
import { byId, isActive, type Job, PATHS, type Plan, type PlanKind, useJobs, usePlans, useSettings } from "./queries";

const STEPS = ["forecast", "staffing", "schedule"] as const;
type Step = (typeof STEPS)[number];

/** The state of planning for the week in the URL. */
export interface Planning {
  step: Step;
  /** The week's Monday. */
  week: string;
  settings: Schemas["PlanningSettings"];
  /** The plan that the page shows: the one in the URL, or else the newest. */
  plan: Plan | undefined;
  /** The week's plans without what-if scenarios, newest first. */
  versions: Record<Step, Plan[]>;
  /** All of the week's plans of a kind. */
  plansOf: (kind: PlanKind) => Plan[];
  jobs: Job[];
  /** Whether a new version of the page's plan is being computed. */
  isBusy: boolean;
  canManage: boolean;
}

export const lastDay = ({ start, days }: Plan) => addDays(start, days - 1);
export const coversWeek = (plan: Plan, week: string) => plan.start <= week && lastDay(plan) >= addDays(week, 6);

function isInWeek(kind: PlanKind, plan: Plan, week: string): boolean {
  if (kind === "schedule" || kind === "prediction") return mondayOf(plan.start) === week;
  return plan.start <= addDays(week, 6) && lastDay(plan) >= week;
}

/** Loads the `Planning` of a step, and passes it to the step's page. */
export function WithPlanning({ step, page: Page }: { step: Step; page: ComponentType<Planning> }) {
  const [settings, plans, jobs] = [useSettings(), usePlans(), useJobs()];
  const week = useWeek(settings.data?.settings.time_zone ?? "UTC");
  const [search] = useParameters();
  const canManage = useCan("workforce:manage");
  if (!settings.data || !plans.data || !jobs.data) {
    const missing = [settings, plans].find(({ data }) => !data) ?? jobs;
    return (
      <SettingsPage wide>
        <Loaded<unknown> query={missing}>{() => null}</Loaded>
      </SettingsPage>
    );
  }
  const all = plans.data;
  const plansOf = (kind: PlanKind) => all[kind].filter((plan) => isInWeek(kind, plan, week));
  const versionsOf = (kind: Step) => plansOf(kind).filter(({ scenario }) => !scenario);
  const versions = {
    forecast: versionsOf("forecast"),
    staffing: versionsOf("staffing"),
    schedule: versionsOf("schedule"),
  };
  const weekJobs = jobs.data.filter(({ kind, summary }) => isInWeek(kind, summary, week));
  return (
    <Page
      {...{ step, week, versions, plansOf, canManage }}
      settings={settings.data.settings}
      plan={versions[step].find(({ id }) => id === search.get("plan")) ?? versions[step][0]}
      jobs={weekJobs}
      isBusy={weekJobs.some((job) => job.kind === step && !job.summary.scenario && isActive(job))}
    />
  );
}

interface PlanPageProps {
  planning: Planning;
  actions?: ReactNode;
  menuItems?: ReactNode;
  children: ReactNode;
}

/** The frame of the Forecast, Staffing and Schedule pages: the week, its progress through the steps, and its jobs. */
export function PlanPage({ planning, actions, menuItems, children }: PlanPageProps) {
  const { step, week, plan, versions, settings, jobs } = planning;
  const isDone = (id: Step) => versions[id].some(({ published }) => published || id !== "schedule");
  const header = plan && (
    <>
      {actions}
      <PlanMenu {...planning} plan={plan}>
        {menuItems}
      </PlanMenu>
    </>
  );
  return (
    <SettingsPage wide actions={header}>
      <div className={styles.toolbar}>
        <WeekPicker zone={settings.time_zone} />
        <nav aria-label={t("planning.steps")} className={styles.steps}>
          {STEPS.map((id, index) => (
            <Link key={id} href={`/workforce/${id}?week=${week}`} aria-current={id === step ? "step" : undefined}>
              <span data-tone={isDone(id) ? "success" : "neutral"}>
                {isDone(id) ? <Check size={12} role="img" aria-label={t("common.done")} /> : index + 1}
              </span>
              {t(`workforce.page.${id}`)}
            </Link>
          ))}
        </nav>
      </div>
      <JobStatus jobs={jobs.filter(({ kind, summary }) => kind === step && !summary.scenario)} />
      {children}
      {plan && (
        <p className={styles.footnote}>
          {t("planning.footnote", {
            period: formatDateRange(plan.start, lastDay(plan)),
            created: formatRelative(plan.created_at_ms),
            zone: plan.time_zone,
          })}
        </p>
      )}
    </SettingsPage>
  );
}

function PlanMenu({ step, plan, versions, canManage, children }: Planning & { plan: Plan; children: ReactNode }) {
  const [, change] = useParameters();
  const [dialog, run] = useAction();
  const question = {
    title: t("planning.delete.title"),
    body: t("planning.delete.body"),
    confirmLabel: t("common.delete"),
  };
  const remove = () => run(() => unwrap(api.DELETE(`${PATHS[step]}/{id}`, byId(plan.id))), { question });
  return (
    <>
      <MenuTrigger>
        <IconButton icon={Ellipsis} label={t("settings.moreActions")} />
        <Menu placement="bottom end">
          {canManage && (
            <>
              {children}
              <MenuItem isDanger icon={Trash2} isDisabled={plan.published} onAction={remove}>
                {t("planning.delete")}
              </MenuItem>
              <MenuSeparator />
            </>
          )}
          <MenuSection title={t("planning.versions")} selectionMode="single" selectedKeys={[plan.id]}>
            {versions[step].map(({ id, name, created_at_ms, published }, index) => (
              <MenuItem
                key={id}
                id={id}
                description={name}
                trailing={published && t("planning.published")}
                onAction={() => change({ plan: index ? id : undefined })}
              >
                {formatDateTime(created_at_ms)}
              </MenuItem>
            ))}
          </MenuSection>
        </Menu>
      </MenuTrigger>
      {dialog}
    </>
  );
}
