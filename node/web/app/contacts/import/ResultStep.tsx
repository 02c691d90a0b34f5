import { useBlocker } from "@tanstack/react-router";
import { Download } from "lucide-react";
import { errorMessage } from "@/data";
import { isMessageKey, t } from "@/i18n";
import { Badge, Banner, Button, Dialog, formatNumber, Progress, Table } from "@/ui";
import { saveFile } from "../actions";
import { fieldLabel } from "../display";
import { toCsv } from "./csv";
import styles from "./Import.module.css";
import type { ImportJob, RowResult, useImport } from "./useImport";

const OUTCOMES = ["created", "updated", "unchanged", "failed"] as const;
const SHOWN_MAX = 50;

function describe({ issues }: RowResult): string {
  const sentences = issues.map(({ code, subject, detail }) => {
    const key = `contacts.import.issue.${code}`;
    return isMessageKey(key)
      ? t(key, { subject, field: subject ? fieldLabel(subject) : t("contacts.import.row") })
      : detail;
  });
  return sentences.join(" ");
}

type ResultStepProps = ReturnType<typeof useImport> & { job: ImportJob; onClose: () => void };

export function ResultStep({ job, results, isRunning, error, run, pause, onClose }: ResultStepProps) {
  useBlocker({ disabled: !isRunning, shouldBlockFn: () => !confirm(t("contacts.import.leave")) });
  const isComplete = results.length === job.rows.length;
  const problems = results.flatMap((result, index) => {
    const row = job.rows[index];
    return row && result.issues.length > 0 ? { ...row, result } : [];
  });
  function download() {
    const rows = problems.map(({ number, cells, result }) => [String(number), describe(result), ...cells]);
    saveFile(
      "contacts-to-fix.csv",
      toCsv([[t("contacts.import.row"), t("contacts.import.problem"), ...job.headers], ...rows]),
    );
  }
  const state = isComplete ? "finished" : isRunning ? "running" : "paused";
  const action = {
    finished: { label: t("common.done"), run: onClose },
    running: { label: t("contacts.import.pause"), run: pause },
    paused: { label: t("contacts.import.resume"), run: () => run(job) },
  }[state];

  return (
    <Dialog
      isOpen
      isDismissable={false}
      onOpenChange={isRunning ? pause : onClose}
      size="lg"
      title={t(`contacts.import.${state}`)}
      footer={
        <>
          {!isRunning && problems.length > 0 && (
            <Button icon={Download} onPress={download}>
              {t("contacts.import.download")}
            </Button>
          )}
          <Button variant={isRunning ? "secondary" : "primary"} onPress={action.run}>
            {action.label}
          </Button>
        </>
      }
    >
      <Progress
        label={t("contacts.import.progress", { done: results.length, count: job.rows.length })}
        value={results.length}
        maxValue={job.rows.length}
      />
      {error != null && <Banner tone="danger">{errorMessage(error)}</Banner>}
      <dl className={styles.totals}>
        {OUTCOMES.map((outcome) => (
          <div key={outcome}>
            <dt className={styles.muted}>{t(`contacts.import.${outcome}`)}</dt>
            <dd>{formatNumber(results.filter((result) => result.outcome === outcome).length)}</dd>
          </div>
        ))}
      </dl>
      {problems.length > 0 && (
        <>
          <p>{t("contacts.import.problems", { count: problems.length })}</p>
          <Table label={t("contacts.import.problem")} className={styles.problems}>
            <thead>
              <tr>
                <th>{t("contacts.import.row")}</th>
                <th>{t("contacts.import.problem")}</th>
              </tr>
            </thead>
            <tbody>
              {problems.slice(0, SHOWN_MAX).map(({ number, result }) => (
                <tr key={number}>
                  <th scope="row">{number}</th>
                  <td>
                    {describe(result)}{" "}
                    {result.outcome !== "failed" && <Badge tone="warning">{t("contacts.import.partial")}</Badge>}
                  </td>
                </tr>
              ))}
            </tbody>
          </Table>
        </>
      )}
    </Dialog>
  );
}
