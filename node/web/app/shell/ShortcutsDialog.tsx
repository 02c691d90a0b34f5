import { t } from "@/i18n";
import { useCommandList } from "@/navigation/commands";
import { usePreferences } from "@/navigation/preferences";
import { Dialog, Kbd, Switch } from "@/ui";
import styles from "./ShortcutsDialog.module.css";

/** Lists the shortcuts that work on the current screen. */
export function ShortcutsDialog({ onOpenChange }: { onOpenChange: (isOpen: boolean) => void }) {
  const groups = Map.groupBy(
    useCommandList().filter(({ shortcut }) => shortcut),
    ({ group }) => group,
  );
  const preferences = usePreferences();
  return (
    <Dialog
      isOpen
      onOpenChange={onOpenChange}
      size="lg"
      title={t("shell.shortcuts")}
      description={t("shell.shortcutsHint")}
    >
      <div className={styles.groups}>
        {[...groups].map(([group, commands]) => (
          <section key={group}>
            <h3>{group}</h3>
            <dl>
              {commands.map(({ id, label, shortcut = "" }) => (
                <div key={id} className={styles.row}>
                  <dt>{label}</dt>
                  <dd>
                    <Kbd shortcut={shortcut} />
                  </dd>
                </div>
              ))}
            </dl>
          </section>
        ))}
      </div>
      <Switch
        isSelected={preferences.singleKeyShortcuts}
        onChange={(singleKeyShortcuts) => usePreferences.setState({ singleKeyShortcuts })}
        description={t("shell.singleKeyHint")}
      >
        {t("shell.singleKey")}
      </Switch>
      <Switch
        isSelected={preferences.sendsOnEnter}
        onChange={(sendsOnEnter) => usePreferences.setState({ sendsOnEnter })}
        description={t("shell.sendsOnEnterHint")}
      >
        {t("shell.sendsOnEnter")}
      </Switch>
    </Dialog>
  );
}
