import { plainText } from "@/conversation/drafts/document";
import { useUploads } from "@/conversation/drafts/files";
import { t } from "@/i18n";
import { Button, Spinner } from "@/ui";
import { undoEmail } from "./delivery";
import styles from "./Email.module.css";
import { type OutgoingEmail, useOutbox } from "./outbox";

function Row({ email: { id, files, draft, request, posted, isRetrying } }: { email: OutgoingEmail }) {
  const progress = useUploads((all) => files.map((file) => all[file.id]?.progress).find((one) => one !== undefined));
  const state = t(isRetrying ? "composer.email.retrying" : "composer.email.sending");
  return (
    <div className={styles.outgoing}>
      <Spinner isDecorative />
      <strong>{progress === undefined ? state : t("composer.file.uploading", { progress })}</strong>
      <span className="truncate">{plainText(draft.doc) || request.subject}</span>
      {!posted && (
        <Button size="sm" onPress={() => undoEmail(id)}>
          {t("composer.email.undo")}
        </Button>
      )}
    </div>
  );
}

/** The emails of a conversation that have left the editor, but are not in the transcript yet. */
export function OutgoingEmails({ conversation }: { conversation: string }) {
  const emails = useOutbox().filter((email) => email.conversation === conversation);
  return emails.map((email) => <Row key={email.id} email={email} />);
}
