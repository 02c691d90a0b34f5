import { useState } from "react";
import { plainText } from "@/conversation/drafts/document";
import { type Draft, MODES, updateDraft, useDrafts } from "@/conversation/drafts/drafts";
import { deleteFiles } from "@/conversation/drafts/files";
import { t } from "@/i18n";
import { Button, ConfirmDialog, copyText, LinkButton } from "@/ui";
import styles from "./List.module.css";

const withDisplaced = (draft?: Draft): Draft[] => (draft ? [draft, ...withDisplaced(draft.next)] : []);

function UnlistedDraft({ id }: { id: string }) {
  const stored = useDrafts(id);
  const [isDiscarding, setDiscarding] = useState(false);
  const drafts = MODES.flatMap((mode) => withDisplaced(stored[mode]));
  const text = drafts
    .flatMap(({ email, doc, files = [] }) => [email?.subject, plainText(doc), ...files.map(({ name }) => name)])
    .filter(Boolean)
    .join("\n\n");
  function discard() {
    for (const mode of MODES) updateDraft(id, mode, () => ({}));
    for (const draft of drafts) void deleteFiles(draft);
  }
  return (
    <li>
      <p className="truncate">{text || t("inbox.row.draft")}</p>
      <div className={styles.filterActions}>
        <LinkButton size="sm" variant="ghost" href={`/conversations/${id}`}>
          {t("conversation.merge.openTarget")}
        </LinkButton>
        <Button size="sm" variant="ghost" onPress={() => copyText(text)}>
          {t("common.copy")}
        </Button>
        <Button size="sm" variant="ghost" onPress={() => setDiscarding(true)}>
          {t("inbox.unlisted.discard")}
        </Button>
      </div>
      <ConfirmDialog
        isDanger
        isOpen={isDiscarding}
        onOpenChange={setDiscarding}
        title={t("inbox.unlisted.discardTitle")}
        confirmLabel={t("inbox.unlisted.discard")}
        onConfirm={discard}
      >
        {t("inbox.unlisted.discardHint")}
      </ConfirmDialog>
    </li>
  );
}

/** The drafts for which the server returns no row. They count like the others, and their text is the user's to keep. */
export function UnlistedDrafts({ ids }: { ids: string[] }) {
  return (
    <section aria-label={t("inbox.unlisted.title")} className={styles.unlisted}>
      <strong>{t("inbox.unlisted.title")}</strong>
      <p className={styles.reason}>{t("inbox.unlisted.hint")}</p>
      <ul>
        {ids.map((id) => (
          <UnlistedDraft key={id} id={id} />
        ))}
      </ul>
    </section>
  );
}
