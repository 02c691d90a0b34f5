import type { Schemas } from "@kaiwa/sdk";
import { Chart } from "@/charts";
import { Advanced, Hint } from "@/forms";
import { serverSentence, t } from "@/i18n";
import { Comparison } from "@/settings/policy/Comparison";
import styles from "@/settings/policy/Policy.module.css";
import { Banner, Card, formatDuration } from "@/ui";

const PERCENTILES = Array.from({ length: 21 }, (_, index) => `${index * 5}%`);
const reveal = (element: HTMLElement | null) => void element?.scrollIntoView({ block: "start" });

export function Results({ result: { recorded, runs } }: { result: Schemas["ReplayResponse"] }) {
  const [first, second] = runs;
  if (!first || !second || !recorded.all.offered) return <Banner tone="info">{t("policy.simulation.empty")}</Banner>;
  const names = [t("policy.simulation.first"), t("policy.simulation.second")] as const;
  const queues = Object.keys({ ...first.queues, ...second.queues }).sort();
  const notes = runs.flatMap(({ notes, beyond_known_patience: count }, index) =>
    [
      ...notes.slice(0, 5).map((note) => serverSentence(note)),
      ...(count ? [t("policy.simulation.patience", { count })] : []),
    ].map((note) => `${names[index]}: ${note}`),
  );
  const waits = (run: Schemas["ReplayRun"]) => PERCENTILES.map((_, index) => run.waits_ms[index] ?? null);
  return (
    <div ref={reveal} className={styles.stack}>
      <Card title={t("policy.simulation.results")} description={t("policy.simulation.results.hint")}>
        <Comparison
          label={t("policy.simulation.all")}
          names={names}
          recorded={recorded.all}
          first={first.all}
          second={second.all}
        />
        {notes.map((note) => (
          <Hint key={note}>{note}</Hint>
        ))}
        <Advanced title={t("policy.simulation.definitions")}>
          <Hint>{t("policy.simulation.definitions.text")}</Hint>
        </Advanced>
      </Card>
      <Card title={t("policy.simulation.waits")} description={t("policy.simulation.waits.hint")}>
        <Chart
          label={t("policy.simulation.waits")}
          labels={PERCENTILES}
          unit="duration"
          format={formatDuration}
          series={[
            { label: names[0], values: waits(first) },
            { label: names[1], values: waits(second) },
            { label: t("policy.simulation.recorded"), values: waits(recorded), isComparison: true },
          ]}
        />
      </Card>
      {queues.length > 1 &&
        queues.map((name) => (
          <Advanced key={name} title={t("policy.subject.queues", { name })}>
            <Comparison
              label={name}
              names={names}
              recorded={recorded.queues[name]}
              first={first.queues[name]}
              second={second.queues[name]}
            />
          </Advanced>
        ))}
    </div>
  );
}
