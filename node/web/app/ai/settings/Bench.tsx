import type { Schemas } from "@kaiwa/sdk";
import { Check, Pencil, Play, Plus, Trash2, X } from "lucide-react";
import { useEffect, useState } from "react";
import { errorMessage } from "@/data";
import { Actions, type Scope } from "@/forms";
import { t } from "@/i18n";
import { Badge, Banner, Button, Card, Dialog, IconButton } from "@/ui";
import styles from "../Ai.module.css";
import { Fold, Reply, Steps } from "../Turn";
import { type Agent, type TestCase, tryAgent } from "./queries";
import { TestDialog } from "./TestDialog";

type Result = Schemas["AiTestResult"];
type Replay = { draft: Result; live?: Result };
const EXPECTATIONS = ["outcome", "article", "tool", "contains"] as const;

function expectations(test: TestCase, only?: string[]): string {
  const values = { ...test, outcome: test.outcome && t(`ai.outcome.${test.outcome}`) };
  const keys = EXPECTATIONS.filter((key) => values[key] && (only?.includes(key) ?? true));
  return keys.map((key) => `${t(`ai.expect.${key}`)}: ${values[key]}`).join(" · ");
}

/** Replays the tests one at a time, which respects rate limits. A failed one is also run against `live`. */
function useReplay(agent: Agent, live: Agent | undefined) {
  const [replays, setReplays] = useState<Replay[]>([]);
  const [error, setError] = useState<unknown>();
  useEffect(() => {
    const controller = new AbortController();
    const { signal } = controller;
    async function run() {
      const done: Replay[] = [];
      for (const test of agent.tests ?? []) {
        const draft = await tryAgent(agent, test, [], signal);
        done.push({ draft, live: live && draft.failures.length ? await tryAgent(live, test, [], signal) : undefined });
        signal.throwIfAborted();
        setReplays([...done]);
      }
    }
    run().catch((failure) => signal.aborted || setError(failure));
    return () => controller.abort();
  }, [agent, live]);
  return { replays, error };
}

function ReplayRow({ test, replay }: { test: TestCase; replay: Replay | undefined }) {
  if (!replay) return <span className={styles.muted}>{test.question}</span>;
  const { draft, live } = replay;
  const verdict = draft.failures.length ? (
    <Badge tone="danger" icon={X}>
      {t(live?.failures.length === 0 ? "ai.bench.regressed" : "ai.bench.failed")}
    </Badge>
  ) : (
    <Badge tone="success" icon={Check}>
      {t("ai.bench.passed")}
    </Badge>
  );
  const unmet = expectations(test, draft.failures);
  return (
    <Fold
      summary={
        <>
          <span className={styles.grow}>{test.question}</span>
          {verdict}
        </>
      }
    >
      {unmet && <p className={styles.error}>{unmet}</p>}
      {live && (
        <>
          <strong>{t("ai.bench.live")}</strong>
          <Reply turn={live.turn} />
          <strong>{t("ai.bench.draft")}</strong>
        </>
      )}
      <Reply turn={draft.turn} />
      <Steps turn={draft.turn} />
    </Fold>
  );
}

interface BenchDialogProps {
  agent: Agent;
  /** The published configuration. */
  live: Agent | undefined;
  onPublish?: () => void;
  onClose: () => void;
}

export function BenchDialog({ agent, live, onPublish, onClose }: BenchDialogProps) {
  const tests = agent.tests ?? [];
  const { replays, error } = useReplay(agent, live);
  const [total, passed] = [tests.length, replays.filter(({ draft }) => !draft.failures.length).length];
  const isRunning = replays.length < total;
  const publish = onPublish && (
    <Button variant={passed === total ? "primary" : undefined} onPress={onPublish}>
      {t(passed === total ? "ai.publish" : "ai.publish.anyway")}
    </Button>
  );
  return (
    <Dialog
      isOpen
      size="lg"
      title={t(onPublish ? "ai.bench.beforePublish" : "ai.bench")}
      onOpenChange={onClose}
      footer={
        <>
          <Button slot="close">{t(onPublish ? "common.cancel" : "common.done")}</Button>
          {publish}
        </>
      }
    >
      <Banner tone={error ? "danger" : isRunning ? "info" : passed === total ? "success" : "warning"}>
        {error
          ? errorMessage(error)
          : isRunning
            ? t("ai.bench.running", { number: replays.length + 1, total })
            : t("ai.bench.result", { passed, total })}
      </Banner>
      <ul className={styles.list}>
        {[...tests.entries()].map(([position, test]) => (
          <li key={position}>
            <ReplayRow test={test} replay={replays[position]} />
          </li>
        ))}
      </ul>
    </Dialog>
  );
}

/** The saved questions. */
export function BenchCard({ form, live }: { form: Scope<Agent>; live: Agent | undefined }) {
  const tests = form.value.tests ?? [];
  const [edited, edit] = useState<number>();
  const [replayed, replay] = useState<Agent>();
  return (
    <Card title={t("ai.bench")} description={t("ai.bench.hint")}>
      {tests.length > 0 && (
        <ul className={styles.list}>
          {[...tests.entries()].map(([position, test]) => (
            <li key={position}>
              <div>
                <p>{test.question}</p>
                <p className={styles.muted}>{expectations(test)}</p>
              </div>
              <IconButton
                size="sm"
                icon={Pencil}
                label={t("common.edit")}
                isDisabled={!form.canEdit}
                onPress={() => edit(position)}
              />
              <IconButton
                size="sm"
                icon={Trash2}
                label={t("common.remove")}
                isDisabled={!form.canEdit}
                onPress={() => form.patch({ tests: tests.toSpliced(position, 1) })}
              />
            </li>
          ))}
        </ul>
      )}
      {form.canEdit && (
        <Actions>
          <Button size="sm" icon={Plus} onPress={() => edit(tests.length)}>
            {t("ai.bench.add")}
          </Button>
          <Button
            size="sm"
            icon={Play}
            isDisabled={!tests.length || !form.value.llm_provider}
            onPress={() => replay(form.value)}
          >
            {t("ai.bench.run")}
          </Button>
        </Actions>
      )}
      {edited !== undefined && (
        <TestDialog
          agent={form.value}
          initial={tests[edited] ?? { question: "", outcome: "answer" }}
          onSave={(test) => form.patch({ tests: tests.toSpliced(edited, 1, test) })}
          onClose={() => edit(undefined)}
        />
      )}
      {replayed && <BenchDialog agent={replayed} live={live} onClose={() => replay(undefined)} />}
    </Card>
  );
}
