import { useQuery } from "@tanstack/react-query";
import { Undo2 } from "lucide-react";
import { useState } from "react";
import { defaultName, keys, type Named, useCan } from "@/data";
import { t } from "@/i18n";
import { Button, IconButton, TextField, toast } from "@/ui";
import styles from "./Fields.module.css";
import { FormDialog } from "./FormDialog";
import { HistoryEntry, HistoryList, useAuthorName } from "./History";
import { Actions, Advanced } from "./layout";
import { DISPLAY_NAME_MAX, displayNameError, displayNameKey, renaming } from "./naming";
import { changeResources, fetchVersions, type ResourceChange } from "./resources";

export interface RenameProps {
  kind: string;
  /** The item's permanent name. */
  name: string;
  /** What the item shows as now. */
  value: string;
  /** What it showed as before it was first renamed, if that does not follow from `name`. */
  original?: string;
  /** The items whose names it must not take. */
  others?: readonly Named[];
  description?: string;
  /** Returns further changes to save with the new name. */
  alsoChange?: (text: string) => ResourceChange[];
}

function Renames({ kind, name, original, onUse }: RenameProps & { onUse: (text: string) => void }) {
  const key = displayNameKey(kind, name);
  const authorName = useAuthorName();
  const { data: versions = [] } = useQuery({
    queryKey: [...keys.settings, "resource-versions", "display_name", key],
    queryFn: () => fetchVersions("display_name", key),
    enabled: useCan("settings:read"),
    gcTime: 0,
  });
  if (!versions.length) return null;
  const textAt = (index: number) => versions[index]?.resource?.text ?? original ?? defaultName(kind, name);
  return (
    <Advanced title={t("settings.rename.history")}>
      <HistoryList>
        {versions.map(({ version, by, at_ms }, index) => (
          <HistoryEntry key={version} author={authorName(by)} by={by} at={at_ms}>
            <Actions>
              {t("settings.rename.change", { from: textAt(index + 1), to: textAt(index) })}
              <IconButton
                size="sm"
                icon={Undo2}
                label={t("settings.rename.use", { name: textAt(index + 1) })}
                onPress={() => onUse(textAt(index + 1))}
              />
            </Actions>
          </HistoryEntry>
        ))}
      </HistoryList>
    </Advanced>
  );
}

/** Renames an item at once. It is for items whose other settings go through a draft or a route of their own. */
export function RenameDialog({ onClose, ...props }: RenameProps & { onClose: () => void }) {
  const { kind, name, value, others = [], alsoChange } = props;
  const [input, setInput] = useState(value);
  async function rename() {
    const text = input.trim();
    if (text === value) return;
    await changeResources([renaming(kind, name, text), ...(alsoChange?.(text) ?? [])]);
    toast.success(t("settings.renamed", { name: text }));
  }
  const rivals = others.filter((other) => other.name !== name);
  return (
    <FormDialog
      title={t("settings.rename.title", { name: value })}
      submitLabel={t("settings.rename")}
      onSubmit={rename}
      onClose={onClose}
    >
      <TextField
        autoFocus
        autoComplete="off"
        label={t("common.name")}
        description={props.description}
        maxLength={DISPLAY_NAME_MAX}
        validate={(text) => displayNameError(kind, text, rivals)}
        value={input}
        onChange={setInput}
      />
      <Renames {...props} onUse={setInput} />
    </FormDialog>
  );
}

/** Shows an item's name in a form, with a button that opens a `RenameDialog`. */
export function RenameField({ label, canEdit, ...props }: RenameProps & { label: string; canEdit: boolean }) {
  const [isOpen, setOpen] = useState(false);
  return (
    <div className={styles.rename}>
      <TextField isReadOnly label={label} description={props.description} value={props.value} className={styles.grow} />
      {canEdit && <Button onPress={() => setOpen(true)}>{t("settings.rename")}</Button>}
      {isOpen && <RenameDialog {...props} onClose={() => setOpen(false)} />}
    </div>
  );
}
