import { t } from "@/i18n";
import { toast } from "@/ui";
import { getDrafts, isWorthKeeping, joinDrafts, type Mode, setMode, updateDraft } from "./drafts";
import { deleteFiles } from "./files";

/** Empties a draft, with Undo. Its files stay stored for as long as that is offered. */
export function discardDraft(id: string, mode: Mode, options: { isEmail: boolean }): void {
  const { next = {}, ...draft } = getDrafts(id)[mode] ?? {};
  updateDraft(id, mode, () => next);
  const onExpire = () => deleteFiles(draft);
  function undo() {
    updateDraft(id, mode, (newer) => joinDrafts(draft, newer, options));
    setMode(id, mode);
  }
  if (isWorthKeeping(draft)) toast(t("composer.discarded"), { undo, onExpire });
  else void onExpire();
}
