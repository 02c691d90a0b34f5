import styles from "../actions/Actions.module.css";
import { ACTIONS, useActionText } from "../actions/model";
import type { Macro } from "./run";

/** The actions of a macro that is about to run. */
export function MacroSummary({ macro }: { macro: Macro }) {
  const actionText = useActionText();
  return (
    <ol className={styles.summary}>
      {macro.resource.actions.map((action, index) => {
        const Icon = ACTIONS[action.type].icon;
        return (
          // biome-ignore lint/suspicious/noArrayIndexKey: the list never changes.
          <li key={index}>
            <Icon />
            {actionText(action)}
          </li>
        );
      })}
    </ol>
  );
}
