import { CalendarClock, Check, Code, ExternalLink, Mail, MessageCircle, Timer, UserPlus, Zap } from "lucide-react";
import { useCan, useSession, useWallboard } from "@/data";
import { editPath, Hint, type Item, Loaded, SettingsPage } from "@/forms";
import { t } from "@/i18n";
import { Banner, LinkButton, Progress, Switch } from "@/ui";
import { testPageOf } from "../widgets/links";
import styles from "./GetStarted.module.css";
import { STEPS, type Step, useProgress } from "./progress";
import { useSetupHidden } from "./visibility";

const ICONS = {
  chat: MessageCircle,
  team: UserPlus,
  widget: Code,
  mailbox: Mail,
  hours: CalendarClock,
  sla: Timer,
  rule: Zap,
};

/** Says why a test chat would not ring. */
function ChatStatus() {
  const { data } = useWallboard(useCan("reports:read"));
  if (!data) return null;
  const open = data.queues.filter((queue) => queue.open);
  const staffing = open.some(({ now }) => now.available) ? "ready" : "offline";
  const action = !open.length && (
    <LinkButton size="sm" href="/settings/business-hours">
      {t("onboarding.status.change")}
    </LinkButton>
  );
  return (
    <div className={styles.status}>
      <Banner tone={staffing === "ready" ? "success" : "info"} action={action}>
        {t(`onboarding.status.${open.length ? staffing : "closed"}`)}
      </Banner>
    </div>
  );
}

function Checklist({ done, widgets, hasQueue }: { done: Step[]; widgets: Item<"widget">[]; hasQueue: boolean }) {
  const { tenant, name } = useSession();
  const isHidden = useSetupHidden((hidden) => hidden[tenant]);
  const next = STEPS.find((step) => !done.includes(step));
  const testPage = widgets.map((widget) => testPageOf(widget.name, widget.resource)).find(Boolean);
  const widgetPath = widgets[0] ? editPath("/settings/widgets", widgets[0].name) : "/settings/widgets/new";
  const links: Record<Step, { start: string; manage: string }> = {
    chat: { start: testPage ?? widgetPath, manage: "/inbox/all" },
    team: { start: "/settings/people/invite", manage: "/settings/people" },
    widget: { start: widgetPath, manage: widgetPath },
    mailbox: { start: "/settings/email/connect", manage: "/settings/email" },
    hours: { start: "/settings/business-hours", manage: "/settings/business-hours" },
    sla: { start: "/settings/slas", manage: "/settings/slas" },
    rule: { start: "/automation/rules", manage: "/automation/rules" },
  };
  const progress = t("onboarding.progress", { done: done.length, total: STEPS.length });
  return (
    <>
      <div className={styles.welcome}>
        <h2>{next ? t("onboarding.welcome", { name: name ?? "" }) : t("onboarding.complete")}</h2>
        <Progress label={progress} value={done.length} maxValue={STEPS.length} />
      </div>
      {!hasQueue && (
        <Banner
          tone="warning"
          action={
            <LinkButton size="sm" href="/settings/queues">
              {t("onboarding.queue.create")}
            </LinkButton>
          }
        >
          {t("onboarding.queue.none")}
        </Banner>
      )}
      <ol className={styles.steps}>
        {STEPS.map((step) => {
          const isDone = done.includes(step);
          const Icon = isDone ? Check : ICONS[step];
          const href = links[step][isDone ? "manage" : "start"];
          const pendingVariant = step === next ? "primary" : "secondary";
          return (
            <li key={step} className={styles.step}>
              <span className={styles.mark} data-done={isDone}>
                <Icon size={18} />
                {isDone && <span className="sr-only">{t("common.done")}</span>}
              </span>
              <div>
                <h3>{t(`onboarding.${step}`)}</h3>
                {!isDone && <Hint>{t(`onboarding.${step}.hint`)}</Hint>}
              </div>
              <LinkButton
                href={href}
                variant={isDone ? "ghost" : pendingVariant}
                className={isDone ? undefined : styles.action}
                {...(href === testPage && { target: "_blank", iconEnd: ExternalLink })}
              >
                {isDone ? t("onboarding.view") : t(`onboarding.${href === widgetPath ? "widget" : step}.action`)}
              </LinkButton>
              {href === testPage && hasQueue && <ChatStatus />}
            </li>
          );
        })}
      </ol>
      {next && (
        <Switch isSelected={!isHidden} onChange={(isShown) => useSetupHidden.setState({ [tenant]: !isShown })}>
          {t("onboarding.remind")}
        </Switch>
      )}
    </>
  );
}

export function GetStartedPage() {
  const query = useProgress();
  return (
    <SettingsPage description="">
      <Loaded query={query}>{(progress) => <Checklist {...progress} />}</Loaded>
    </SettingsPage>
  );
}
