import { useMutation } from "@tanstack/react-query";
import { useState } from "react";
import { errorMessage, useCan } from "@/data";
import { t } from "@/i18n";
import { Banner, Button, Checkbox, Dialog, TextField, toast } from "@/ui";
import { FilterChips } from "../filters/FilterChips";
import { applyOverrides, type Filter } from "../filters/filter";
import { useOpenView } from "../location";
import { saveView, type View } from "./queries";

/** The initial content of the dialog. Without `view`, it creates one. */
export interface ViewDraft {
  view?: View;
  filter: Filter;
}

/** Saves a view and opens it. */
export function ViewDialog({ draft, onClose }: { draft: ViewDraft; onClose: () => void }) {
  const [name, setName] = useState(draft.view?.name ?? "");
  const [shared, setShared] = useState(draft.view?.shared ?? false);
  const [filter, setFilter] = useState(draft.filter);
  const canShare = useCan("content:write");
  const openView = useOpenView();
  const save = useMutation({
    mutationFn: () => saveView({ name: name.trim(), filter, shared }, draft.view?.id),
    onSuccess({ id }) {
      onClose();
      toast.success(t("inbox.views.saved"));
      openView(id);
    },
  });
  return (
    <Dialog
      isOpen
      onOpenChange={onClose}
      title={t(draft.view ? "inbox.views.edit" : "inbox.views.new")}
      description={t("inbox.views.description")}
      onSubmit={() => save.isPending || save.mutate()}
      footer={
        <>
          <Button slot="close">{t("common.cancel")}</Button>
          <Button type="submit" variant="primary" isPending={save.isPending}>
            {t("common.save")}
          </Button>
        </>
      }
    >
      <TextField
        label={t("common.name")}
        placeholder={t("inbox.views.example")}
        value={name}
        onChange={setName}
        isRequired
        maxLength={64}
        autoFocus
      />
      <FilterChips
        showUnset
        isForView
        filter={filter}
        onChange={(change) => setFilter(applyOverrides(filter, change))}
      />
      {canShare && (
        <Checkbox isSelected={shared} onChange={setShared} description={t("inbox.views.shareHint")}>
          {t("inbox.views.share")}
        </Checkbox>
      )}
      {save.error && <Banner tone="danger">{errorMessage(save.error)}</Banner>}
    </Dialog>
  );
}
