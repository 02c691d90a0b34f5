import { useQuery } from "@tanstack/react-query";
import { Pencil, Plus, Trash2 } from "lucide-react";
import { useState } from "react";
import { plainText } from "@/conversation/drafts/document";
import { attempt } from "@/conversation/operations";
import { t } from "@/i18n";
import { Button, Card, ErrorState, IconButton, SkeletonRows, toast } from "@/ui";
import styles from "./Canned.module.css";
import { CannedDialog } from "./CannedDialog";
import { contentOf } from "./content";
import { FileCount } from "./FileCount";
import { deletePersonal, type PersonalResponse, personalQuery, savePersonal } from "./queries";

async function remove(saved: PersonalResponse): Promise<void> {
  await deletePersonal(saved.id);
  const action = { label: t("common.undo"), run: () => attempt(() => savePersonal(saved)) };
  toast(t("canned.deleted", { name: saved.name }), { action });
}

/** Lists and edits the user's own canned responses. */
export function PersonalResponsesCard() {
  const { data, error, refetch } = useQuery({ ...personalQuery, staleTime: 0 });
  const [editing, setEditing] = useState<{ saved?: PersonalResponse }>();
  return (
    <Card
      title={t("canned.mine")}
      description={t("canned.mine.hint")}
      action={
        <Button size="sm" icon={Plus} aria-label={t("canned.new")} onPress={() => setEditing({})}>
          {t("canned.add")}
        </Button>
      }
    >
      {!data && (error ? <ErrorState compact error={error} onRetry={refetch} /> : <SkeletonRows count={1} />)}
      {data?.length === 0 && <p className={styles.muted}>{t("canned.mine.none")}</p>}
      {Boolean(data?.length) && (
        <ul className={styles.list}>
          {data?.map((saved) => {
            const { id, name, response } = saved;
            return (
              <li key={id}>
                <div>
                  <strong className="truncate">/{name}</strong>
                  <span className={`truncate ${styles.muted}`}>{plainText({ content: contentOf(response) })}</span>
                </div>
                <FileCount response={response} />
                <IconButton
                  icon={Pencil}
                  size="sm"
                  label={t("canned.editNamed", { name })}
                  onPress={() => setEditing({ saved })}
                />
                <IconButton
                  icon={Trash2}
                  size="sm"
                  label={t("canned.deleteNamed", { name })}
                  onPress={() => attempt(() => remove(saved))}
                />
              </li>
            );
          })}
        </ul>
      )}
      {editing && <CannedDialog saved={editing.saved} onClose={() => setEditing(undefined)} />}
    </Card>
  );
}
