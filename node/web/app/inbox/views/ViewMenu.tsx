import { ArrowUpDown, BookmarkPlus, Download, Ellipsis, MailOpen, Pencil, SkipForward, Trash2 } from "lucide-react";
import { useState } from "react";
import { attempt } from "@/conversation/operations";
import { useCan } from "@/data";
import { t } from "@/i18n";
import { useCommands } from "@/navigation/commands";
import { Isolated } from "@/navigation/Isolated";
import { lazyPage } from "@/navigation/lazyPage";
import { usePreferences } from "@/navigation/preferences";
import { ConfirmDialog, IconButton, Menu, MenuItem, MenuSection, MenuTrigger, toast } from "@/ui";
import { type Filter, isSavable } from "../filters/filter";
import { useOpenView } from "../location";
import { deleteView, saveView, type View, viewName } from "./queries";
import type { ViewDraft } from "./ViewDialog";

const ReorderViews = lazyPage(() => import("./ReorderViews"), "ReorderViews");

/** Copies, exports, edits or deletes a view. `filter` includes the changes that are not saved yet. */
export function ViewMenu({ view, filter, onEdit }: { view: View; filter: Filter; onEdit: (draft: ViewDraft) => void }) {
  const [isDeleting, setDeleting] = useState(false);
  const [isReordering, setReordering] = useState(false);
  const openView = useOpenView();
  async function remove() {
    await deleteView(view.id);
    openView("mine");
    toast(t("inbox.views.deleted"), { undo: () => attempt(async () => openView((await saveView(view)).id)) });
  }
  const canExport = useCan("data:export");
  const download = async () => (await import("./exportView")).exportView(viewName(view), filter);
  const readAll = () => attempt(async () => (await import("./markAllRead")).markAllRead(filter));
  const opensNext = usePreferences((preferences) => preferences.opensNext);
  function toggleNext() {
    usePreferences.setState({ opensNext: !opensNext });
    toast(t(opensNext ? "inbox.opensNext.isOff" : "inbox.opensNext.isOn"));
  }
  const shared = { group: t("inbox.title"), searchOnly: true };
  useCommands([
    { ...shared, id: "inbox.readAll", label: t("inbox.views.readAll"), icon: MailOpen, run: readAll },
    {
      ...shared,
      id: "inbox.reorder",
      label: t("inbox.views.reorder"),
      icon: ArrowUpDown,
      run: () => setReordering(true),
    },
    {
      ...shared,
      id: "inbox.opensNext",
      label: t(opensNext ? "inbox.opensNext.stop" : "inbox.opensNext.label"),
      keywords: t("inbox.keywords.opensNext"),
      icon: SkipForward,
      run: toggleNext,
    },
  ]);
  return (
    <>
      <MenuTrigger>
        <IconButton icon={Ellipsis} label={t("inbox.views.options")} />
        <Menu placement="bottom end">
          <MenuItem icon={MailOpen} onAction={readAll}>
            {t("inbox.views.readAll")}
          </MenuItem>
          {view.editable && (
            <MenuItem icon={Pencil} onAction={() => onEdit({ view, filter })}>
              {t("inbox.views.edit")}
            </MenuItem>
          )}
          {isSavable(filter) && (
            <MenuItem icon={BookmarkPlus} onAction={() => onEdit({ filter })}>
              {t("inbox.views.saveAs")}
            </MenuItem>
          )}
          <MenuItem icon={ArrowUpDown} onAction={() => setReordering(true)}>
            {t("inbox.views.reorder")}
          </MenuItem>
          <MenuSection selectionMode="multiple" selectedKeys={opensNext ? ["next"] : []} shouldCloseOnSelect>
            <MenuItem id="next" icon={SkipForward} onAction={toggleNext}>
              {t("inbox.opensNext.label")}
            </MenuItem>
          </MenuSection>
          {canExport && (
            <MenuItem icon={Download} onAction={() => attempt(download)}>
              {t("inbox.views.export")}
            </MenuItem>
          )}
          {view.editable && (
            <MenuItem icon={Trash2} isDanger onAction={() => setDeleting(true)}>
              {t("inbox.views.delete")}
            </MenuItem>
          )}
        </Menu>
      </MenuTrigger>
      {isReordering && (
        <Isolated onError={() => setReordering(false)}>
          <ReorderViews onClose={() => setReordering(false)} />
        </Isolated>
      )}
      <ConfirmDialog
        isOpen={isDeleting}
        onOpenChange={setDeleting}
        isDanger
        title={t("inbox.views.deleteTitle", { name: view.name })}
        confirmLabel={t("inbox.views.delete")}
        onConfirm={remove}
      >
        {t(view.shared ? "inbox.views.deleteShared" : "inbox.views.deletePersonal")}
      </ConfirmDialog>
    </>
  );
}
