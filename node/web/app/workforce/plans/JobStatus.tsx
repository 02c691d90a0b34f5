import { useState } from "react";
import { api, unwrap, useCan, useNames } from "@/data";
import { useAction, usePageLocation } from "@/forms";
import { locale, serverSentence, t } from "@/i18n";
import { Banner, Button, LinkButton, Progress } from "@/ui";
import styles from "./Plans.module.css";
import { byId, isActive, type Job } from "./queries";

const list = new Intl.ListFormat(locale);

/** Shows the progress of the active jobs, and the reason if the newest one failed. */
export function JobStatus({ jobs }: { jobs: Job[] }) {
  const [dismissed, setDismissed] = useState<string>();
  const canManage = useCan("workforce:manage");
  const [, run] = useAction();
  const cancel = (id: string) =>
    run(() => unwrap(api.POST("/v1/workforce/jobs/{id}/cancel", { ...byId(id), body: {} })));
  const [newest] = jobs;
  return (
    <>
      {jobs.filter(isActive).map(({ id, kind, status, percent, attempts }) => (
        <div key={id} className={styles.job}>
          <Progress
            label={t(`planning.job.${status === "queued" ? status : kind}`)}
            value={percent}
            isIndeterminate={status === "queued"}
          />
          <p className={styles.footnote}>{t(attempts > 1 ? "planning.job.restarted" : "planning.job.background")}</p>
          {canManage && <Button onPress={() => cancel(id)}>{t("common.cancel")}</Button>}
        </div>
      ))}
      {newest?.error && newest.id !== dismissed && (
        <Failure {...newest.error} onDismiss={() => setDismissed(newest.id)} />
      )}
    </>
  );
}

function Failure({ code, detail, conflicts, onDismiss }: NonNullable<Job["error"]> & { onDismiss: () => void }) {
  const { agentName } = useNames();
  const { search } = usePageLocation();
  const remedy = conflicts.length ? "contracts" : code === "too_little_history" ? "history" : undefined;
  // Agents who share a contract usually share the conflict.
  const groups = Map.groupBy(conflicts, ({ rules }) => list.format(rules.map((rule) => t(`planning.rule.${rule}`))));
  return (
    <Banner tone="danger" title={t(`planning.failed.${remedy ?? "other"}`)} onDismiss={onDismiss}>
      {!conflicts.length && <p>{serverSentence(detail, code)}</p>}
      {[...groups].map(([rules, members]) => (
        <p key={rules}>
          {t("planning.conflict", { rules, agents: list.format(members.map(({ agent }) => agentName(agent))) })}
        </p>
      ))}
      {remedy && (
        <LinkButton size="sm" className={styles.remedy} href={`/workforce/${remedy}?${search}`}>
          {t(`planning.open.${remedy}`)}
        </LinkButton>
      )}
    </Banner>
  );
}
