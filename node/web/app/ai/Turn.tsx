import type { Schemas } from "@kaiwa/sdk";
import {
  BadgeCheck,
  BookOpen,
  ChevronRight,
  type LucideIcon,
  Search,
  ShieldX,
  Sparkles,
  UserRound,
  Wrench,
} from "lucide-react";
import type { ReactNode } from "react";
import { displayName } from "@/data";
import { serverPhrase, t } from "@/i18n";
import { Badge, formatNumber, humanize } from "@/ui";
import styles from "./Ai.module.css";

export type Turn = Schemas["AiTurn"];
type Call = Schemas["AiToolCall"];

const OUTCOME_TONES = {
  answer: "success",
  question: "neutral",
  action: "info",
  handoff: "warning",
  resolved: "success",
} as const;
const STATUS_TONES = {
  pending: "info",
  declined: "neutral",
  expired: "neutral",
  running: "info",
  succeeded: "success",
  rejected: "warning",
  failed: "danger",
  unknown: "danger",
} as const;

export function OutcomeBadge({ turn: { outcome, discarded } }: { turn: Turn }) {
  if (discarded) return <Badge>{t("ai.discarded")}</Badge>;
  return <Badge tone={OUTCOME_TONES[outcome]}>{t(`ai.outcome.${outcome}`)}</Badge>;
}

export function CallStatus({ call: { status } }: { call: Call }) {
  return <Badge tone={STATUS_TONES[status]}>{t(`ai.status.${status}`)}</Badge>;
}

/** A call's arguments. Those that the server filled in have a check mark. */
export function Arguments({ call }: { call: Call }) {
  const entries = Object.entries({ ...call.arguments, ...call.verified_arguments });
  if (!entries.length) return null;
  return (
    <dl className={styles.arguments}>
      {entries.map(([name, value]) => (
        <div key={name}>
          <dt>{humanize(name)}</dt>
          <dd>
            {String(value)}
            {name in call.verified_arguments && (
              <Badge tone="success" icon={BadgeCheck}>
                {t("ai.verified")}
              </Badge>
            )}
          </dd>
        </div>
      ))}
    </dl>
  );
}

export function Fold({ summary, children }: { summary: ReactNode; children: ReactNode }) {
  return (
    <details className={styles.fold}>
      <summary>
        <ChevronRight size={14} />
        {summary}
      </summary>
      <div className={styles.stack}>{children}</div>
    </details>
  );
}

function indented(text: string): string {
  try {
    return JSON.stringify(JSON.parse(text), null, 2);
  } catch {
    return text;
  }
}

function Raw({ label, text }: { label: string; text: string }) {
  return (
    text && (
      <Fold summary={<span className={styles.muted}>{label}</span>}>
        <pre className={styles.raw}>{indented(text)}</pre>
      </Fold>
    )
  );
}

function Item({
  icon: Icon,
  title,
  end,
  children,
}: {
  icon: LucideIcon;
  title: string;
  end?: ReactNode;
  children: ReactNode;
}) {
  return (
    <li>
      <Icon size={14} />
      <div>
        <div className={styles.row}>
          <strong>{title}</strong>
          {end}
        </div>
        {children}
      </div>
    </li>
  );
}

function Step({ step }: { step: Schemas["AiStep"] }) {
  if (step.type === "tool") {
    return (
      <Item icon={Wrench} title={displayName("ai_tool", step.call.tool)} end={<CallStatus call={step.call} />}>
        <Arguments call={step.call} />
        <Raw label={t("ai.step.result")} text={step.call.result} />
      </Item>
    );
  }
  if (step.type === "model") {
    const title = t(!step.error ? "ai.step.model" : step.output ? "ai.step.refused" : "ai.step.failed");
    return (
      <Item
        icon={step.error ? ShieldX : Sparkles}
        title={title}
        end={<span className={styles.muted}>{t("ai.tokens", { count: step.tokens })}</span>}
      >
        {step.error && <p className={styles.error}>{serverPhrase(step.error)}</p>}
        <Raw label={t("ai.step.output")} text={step.output} />
      </Item>
    );
  }
  return (
    <Item icon={Search} title={t("ai.step.search", { query: step.query })}>
      {!step.articles.length && <p className={styles.muted}>{t("ai.step.noArticles")}</p>}
      {step.articles.map(({ name, title, confidence, confident }) => (
        <p key={name} className={styles.row}>
          <span>{title}</span>
          <Badge tone={confident ? "success" : "neutral"}>
            {t(confident ? "ai.step.match" : "ai.step.weak", {
              percent: formatNumber(confidence, { style: "percent", maximumFractionDigits: 0 }),
            })}
          </Badge>
        </p>
      ))}
    </Item>
  );
}

/** The steps that led to a reply. */
export function Steps({ turn }: { turn: Turn }) {
  const { steps, handoff, model, version, tokens, duration_ms } = turn;
  const facts = [
    model,
    version && t("ai.version", { version }),
    t("ai.tokens", { count: tokens }),
    t("ai.milliseconds", { count: duration_ms }),
  ];
  return (
    <>
      <ol className={styles.steps}>
        {[...steps.entries()].map(([position, step]) => (
          <Step key={position} step={step} />
        ))}
        {handoff && (
          <Item icon={UserRound} title={t("ai.handoff", { reason: handoff.reason })}>
            {handoff.summary && <p>{handoff.summary}</p>}
            {["error", "limit"].includes(handoff.reason) && (
              <p className={styles.error}>{serverPhrase(handoff.detail)}</p>
            )}
          </Item>
        )}
      </ol>
      <p className={styles.muted}>{facts.filter(Boolean).join(" · ")}</p>
    </>
  );
}

export function Reply({ turn }: { turn: Turn }) {
  return (
    <div className={styles.reply}>
      <p>{turn.reply}</p>
      {turn.citations.map(({ name, title }) => (
        <p key={name} className={styles.citation}>
          <BookOpen size={12} />
          {title}
        </p>
      ))}
    </div>
  );
}
