import type { TranscriptEntry } from "@kaiwa/sdk";
import { useQuery } from "@tanstack/react-query";
import { api, refresh, unwrap } from "@/data";
import { t } from "@/i18n";
import { Banner, Dialog, ErrorState, formatDateTime, SkeletonRows } from "@/ui";
import { MessageBody } from "../transcript/MessageBody";
import type { Tone } from "../transcript/rows";
import styles from "./Dialogs.module.css";
import { FormDialog } from "./FormDialog";

interface EntryDialogProps {
  entry: TranscriptEntry;
  onClose: () => void;
}

/** Deletes the user's own note, or unsends their chat message. */
export function DeleteEntryDialog({
  entry,
  tone,
  excerpt,
  onClose,
}: EntryDialogProps & { tone: Tone; excerpt: string }) {
  const { conversation, seq, content } = entry;
  async function remove() {
    await unwrap(
      api.DELETE("/v1/conversations/{conversation}/entries/{seq}", { params: { path: { conversation, seq } } }),
    );
    refresh({ queryKey: ["entries", conversation] });
  }
  return (
    <FormDialog
      isDanger
      title={t("conversation.revise.deleteTitle", { tone })}
      description={
        content.kind === "file"
          ? t("conversation.revise.deleteFileHint")
          : t("conversation.revise.deleteHint", { tone })
      }
      submitLabel={t("conversation.revise.delete", { tone })}
      onSubmit={remove}
      onClose={onClose}
    >
      <p className={styles.excerpt}>{excerpt}</p>
      {/* An entry keeps its mentions only as text. */}
      {content.kind === "note" && /\B@/.test(content.body.text) && (
        <Banner>{t("conversation.revise.deleteMentions")}</Banner>
      )}
    </FormDialog>
  );
}

/** Shows an auditor every version of a message or note. */
export function EntryHistoryDialog({
  entry: { conversation, seq },
  isDeleted,
  onClose,
}: EntryDialogProps & { isDeleted: boolean }) {
  const { data, error, refetch } = useQuery({
    queryKey: ["entry-versions", conversation, seq],
    queryFn: () =>
      unwrap(
        api.GET("/v1/conversations/{conversation}/entries/{seq}/versions", { params: { path: { conversation, seq } } }),
      ),
    // A redaction must leave no copy here.
    gcTime: 0,
  });
  const items = data?.versions.map(({ at_ms, body }, index, all) => {
    const kind = index === 0 ? "original" : isDeleted && index === all.length - 1 ? "deleted" : "edited";
    return (
      <li key={at_ms}>
        <small>
          {t("conversation.revise.version", { kind })} · {formatDateTime(at_ms)}
        </small>
        {kind !== "deleted" && <MessageBody body={body} />}
      </li>
    );
  });
  return (
    <Dialog isOpen size="md" title={t("conversation.revise.history")} onOpenChange={onClose}>
      {items ? (
        <ol className={styles.versions}>{items}</ol>
      ) : error ? (
        <ErrorState compact error={error} onRetry={refetch} />
      ) : (
        <SkeletonRows count={2} />
      )}
    </Dialog>
  );
}
