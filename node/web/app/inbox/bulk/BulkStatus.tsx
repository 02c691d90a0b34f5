import { CircleAlert, CircleCheck } from "lucide-react";
import { customerName, errorMessage, referenceOf } from "@/data";
import { t } from "@/i18n";
import { Button, Dialog, Progress } from "@/ui";
import styles from "./Bulk.module.css";
import { failureTitle, runBulk, undoFor } from "./run";
import { type BulkReport, isMessage, useBulk } from "./state";

function Report({ action, outcomes, selection }: BulkReport) {
  const failed = outcomes.filter(({ error }) => error);
  const succeeded = outcomes.filter(({ error }) => !error);
  const undo = undoFor(action, outcomes);
  return (
    <Dialog
      isOpen
      onOpenChange={() => useBulk.setState(({ reports }) => ({ reports: reports.slice(1) }))}
      title={failureTitle(action, failed.length)}
      description={succeeded.length > 0 && t(`inbox.done.${action}`, { count: succeeded.length })}
      footer={
        <>
          {undo && (
            <Button slot="close" variant="ghost" onPress={undo}>
              {t("common.undo")}
            </Button>
          )}
          <Button slot="close" onPress={() => runBulk(action, failed, selection)}>
            {t("inbox.bulk.retry")}
          </Button>
          <Button slot="close" variant="primary">
            {t("common.done")}
          </Button>
        </>
      }
    >
      <ul className={styles.outcomes}>
        {[...failed, ...succeeded].map(({ conversation, error }) => (
          <li key={conversation.conversation}>
            {error ? <CircleAlert className={styles.failure} /> : <CircleCheck className={styles.success} />}
            <a
              className="truncate"
              href={`/conversations/${referenceOf(conversation)}`}
              target="_blank"
              rel="noreferrer"
            >
              #{conversation.number} {customerName(conversation)}
              {conversation.subject && ` · ${conversation.subject}`}
            </a>
            <p>{error ? errorMessage(error) : t(isMessage(action) ? "inbox.bulk.sent" : "inbox.bulk.updated")}</p>
          </li>
        ))}
      </ul>
    </Dialog>
  );
}

/** The progress of a bulk update, and then the result for each conversation if any of them failed. */
export function BulkStatus() {
  const { progress, reports } = useBulk();
  return (
    <>
      {progress && (
        <div className={styles.progress}>
          <Progress
            label={t("inbox.bulk.progress", { count: progress.total })}
            value={progress.done}
            maxValue={progress.total}
          />
        </div>
      )}
      {reports[0] && <Report {...reports[0]} />}
    </>
  );
}
