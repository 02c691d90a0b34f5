import { useBlocker } from "@tanstack/react-router";
import { CircleAlert } from "lucide-react";
import { use } from "react";
import { createPortal } from "react-dom";
import { errorMessage } from "@/data";
import { t } from "@/i18n";
import { useCommands } from "@/navigation/commands";
import { Button, ConfirmDialog } from "@/ui";
import styles from "./Kit.module.css";
import { Actions, PageFooter } from "./layout";
import { isEqual } from "./values";

interface SaveBarProps {
  isDirty: boolean;
  /** Shows the bar before the first edit. */
  isNew?: boolean;
  isPending?: boolean;
  onSave: () => unknown;
  onDiscard: () => unknown;
  saveLabel?: string;
  /** A message or a thrown value. */
  error?: unknown;
  /** Set if someone else saved first. */
  conflict?: { onReload: () => unknown; onOverwrite?: () => unknown };
  /** Returns whether the edits survive a visit to another page, which then needs no confirmation. */
  keepsDraft?: (pathname: string) => boolean;
}

/** The bar at the bottom of a `SettingsPage` with unsaved changes. It also asks before the user leaves them behind. */
export function SaveBar(props: SaveBarProps) {
  const { isDirty, isNew = false, isPending, onSave, onDiscard, error, conflict, keepsDraft } = props;
  const footer = use(PageFooter);
  const isVisible = isDirty || isNew;
  const label = props.saveLabel ?? t(isNew ? "common.create" : "settings.save");
  const blocker = useBlocker({
    disabled: !isDirty,
    withResolver: true,
    shouldBlockFn: ({ current, next }) =>
      (next.pathname !== current.pathname || !isEqual(next.search, current.search)) && !keepsDraft?.(next.pathname),
  });
  useCommands(
    [{ id: "settings.save", label, group: t("shell.group.general"), shortcut: "mod+s", run: onSave }],
    isVisible,
  );
  const failure = !error ? "" : typeof error === "string" ? error : errorMessage(error);
  const problem = conflict ? t("settings.conflict") : failure;
  const bar = (
    <section aria-label={t("settings.unsaved")} className={styles.saveBar}>
      {problem ? (
        <p role="alert" className={styles.problem}>
          <CircleAlert />
          {problem}
        </p>
      ) : (
        <p>{t(isNew ? "settings.notSavedYet" : "settings.unsaved")}</p>
      )}
      {conflict ? (
        <Actions>
          <Button onPress={() => conflict.onReload()}>{t("settings.conflict.reload")}</Button>
          {conflict.onOverwrite && (
            <Button variant="danger" isPending={isPending} onPress={() => conflict.onOverwrite?.()}>
              {t("settings.conflict.overwrite")}
            </Button>
          )}
        </Actions>
      ) : (
        <Actions>
          <Button isDisabled={isPending} onPress={() => onDiscard()}>
            {t("settings.discard")}
          </Button>
          <Button variant="primary" isPending={isPending} onPress={() => onSave()}>
            {label}
          </Button>
        </Actions>
      )}
    </section>
  );
  return (
    <>
      {isVisible && (footer ? createPortal(bar, footer) : bar)}
      <ConfirmDialog
        isDanger
        title={t("settings.leave")}
        confirmLabel={t("settings.leave.confirm")}
        isOpen={blocker.status === "blocked"}
        onOpenChange={() => blocker.reset?.()}
        onConfirm={() => {
          if (!isNew) onDiscard();
          blocker.proceed?.();
        }}
      >
        {t("settings.leave.hint")}
      </ConfirmDialog>
    </>
  );
}
