import type { Schemas } from "@kaiwa/sdk";
import { Hint, Loaded } from "@/forms";
import { t } from "@/i18n";
import { Badge, Banner, Card, RelativeTime } from "@/ui";
import styles from "./Phone.module.css";
import { useLineHealth } from "./queries";

type Health = Schemas["VoiceLineHealth"];

const TONES = {
  ready: "success",
  impaired: "warning",
  draining: "neutral",
  down: "danger",
  waiting: "neutral",
} as const;
const CHECKS = ["kamailio", "rtpengine", "carrier", "registration"] as const;

function stateOf({ bridges, problems }: Health): keyof typeof TONES {
  if (!bridges.length) return "waiting";
  if (!bridges.some(({ state }) => state === "ready")) return "down";
  return problems.length ? "impaired" : "ready";
}

const StateBadge = ({ state }: { state: keyof typeof TONES }) => (
  <Badge tone={TONES[state]}>{t(`phoneLines.state.${state}`)}</Badge>
);

export function LineBadge({ name }: { name: string }) {
  const { data, error } = useLineHealth(name, 15_000);
  return error ? <Badge>{t("common.unknown")}</Badge> : data && <StateBadge state={stateOf(data)} />;
}

function Components({ health: { bridges, last_inbound_ms } }: { health: Health }) {
  const running = bridges.filter(({ state }) => state !== "down");
  return (
    <>
      <ul className={styles.list}>
        {CHECKS.map((check) => {
          const results = running.flatMap(({ status }) => status.checks[check] ?? []);
          const state = results.every(Boolean) ? "ready" : results.some(Boolean) ? "impaired" : "down";
          return (
            results.length > 0 && (
              <li key={check}>
                {t(`phoneLines.check.${check}`)}
                <StateBadge state={state} />
              </li>
            )
          );
        })}
        <li>
          {t("phoneLines.lastCall")}
          <span>{last_inbound_ms ? <RelativeTime at={last_inbound_ms} /> : t("common.none")}</span>
        </li>
      </ul>
      <ul className={styles.list}>
        {bridges.map(({ state, seen_ms, connection_error, status: { instance, name, callers, calls_max } }) => (
          <li key={instance}>
            {t("phoneLines.bridge", { name })}
            <StateBadge state={connection_error && state === "ready" ? "impaired" : state} />
            <Hint>
              {state === "down" ? (
                <>
                  {t("phoneLines.bridge.seen")} <RelativeTime at={seen_ms} />
                </>
              ) : (
                (connection_error ?? t("phoneLines.bridge.load", { callers, max: calls_max }))
              )}
            </Hint>
          </li>
        ))}
      </ul>
    </>
  );
}

/** The state of each part of a line, and what to do about its faults. */
export function HealthCard({ name }: { name: string }) {
  const query = useLineHealth(name);
  return (
    <Card title={t("phoneLines.health")} action={<LineBadge name={name} />}>
      <Loaded query={{ ...query, data: query.error ? undefined : query.data }}>
        {(health) =>
          health.bridges.length ? (
            <>
              {health.problems.map((problem) => (
                <Banner key={problem} tone={problem === "no_bridge" ? "danger" : "warning"}>
                  {t(`phoneLines.problem.${problem}`)}
                </Banner>
              ))}
              <Components health={health} />
            </>
          ) : (
            <Hint>{t("phoneLines.health.waiting")}</Hint>
          )
        }
      </Loaded>
    </Card>
  );
}
