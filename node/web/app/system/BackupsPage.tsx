import { useQuery } from "@tanstack/react-query";
import { t } from "@/i18n";
import { Badge, Card, formatDateTime, formatDuration } from "@/ui";
import { backupsQuery } from "./api";
import { Copyable, Heading, List, Loaded } from "./parts";
import styles from "./System.module.css";

export function BackupsPage() {
  return (
    <>
      <Heading title={t("system.backups")} description={t("system.backups.hint")} />
      <Loaded query={useQuery(backupsQuery)}>
        {({ backups }) => (
          <List
            title={t("system.backups.runs")}
            columns={[
              t("system.backups.finished"),
              t("system.status"),
              t("system.location"),
              t("system.backups.encrypted"),
              t("system.backups.duration"),
            ]}
            items={backups}
            empty={t("system.backups.empty")}
          >
            {({ finished_at_ms, run }) => (
              <tr key={finished_at_ms}>
                <th scope="row">{formatDateTime(finished_at_ms)}</th>
                <td>
                  <Badge tone={run.error ? "danger" : "success"}>
                    {t(run.error ? "system.failed" : "system.succeeded")}
                  </Badge>
                  {run.error && <p className={styles.failure}>{run.error}</p>}
                </td>
                <td>{run.location}</td>
                <td>{t(run.encrypted ? "common.yes" : "common.no")}</td>
                <td>{formatDuration(run.duration_ms)}</td>
              </tr>
            )}
          </List>
        )}
      </Loaded>
      <Card title={t("system.backups.take")} description={t("system.backups.take.hint")}>
        <Copyable text={`kaiwa backup create /backups/kaiwa --admin ${location.origin}`} />
      </Card>
    </>
  );
}
