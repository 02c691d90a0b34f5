import { ArrowDown, ArrowUp, Ellipsis, Plus, Trash2 } from "lucide-react";
import { useRef } from "react";
import { FieldGroup, type Scope } from "@/forms";
import { t } from "@/i18n";
import { Button, IconButton, Menu, MenuItem, MenuTrigger, Picker } from "@/ui";
import { ActionFields } from "./ActionFields";
import styles from "./Actions.module.css";
import { ACTIONS, type Action, type ActionType, actionLabel, move } from "./model";

/** The server's limit. */
const ACTIONS_MAX = 20;
/** A list can have only one action from each of these groups. */
const EXCLUSIVE: ActionType[][] = [["reply"], ["start_conversation"], ["set_status", "snooze"]];

interface OrderMenuProps {
  /** The name of the item. */
  name: string;
  index: number;
  count: number;
  onMove: (to: number) => void;
  onRemove?: () => void;
}

/** The menu of an item in an ordered list. */
export function OrderMenu({ name, index, count, onMove, onRemove }: OrderMenuProps) {
  return (
    <MenuTrigger>
      <IconButton icon={Ellipsis} label={t("automation.optionsOf", { name })} />
      <Menu placement="bottom end">
        <MenuItem icon={ArrowUp} isDisabled={index === 0} onAction={() => onMove(index - 1)}>
          {t("automation.moveUp")}
        </MenuItem>
        <MenuItem icon={ArrowDown} isDisabled={index === count - 1} onAction={() => onMove(index + 1)}>
          {t("automation.moveDown")}
        </MenuItem>
        {onRemove && (
          <MenuItem icon={Trash2} isDanger onAction={onRemove}>
            {t("common.remove")}
          </MenuItem>
        )}
      </Menu>
    </MenuTrigger>
  );
}

/** Edits the actions of a rule or a macro. */
export function ActionEditor({ scope, usage }: { scope: Scope<Action[]>; usage: "rule" | "macro" }) {
  const actions = scope.value;
  const footer = useRef<HTMLDivElement>(null);
  const items = Object.values(ACTIONS)
    .filter(({ only = usage }) => only === usage)
    .map(({ icon: Icon, initial: { type } }) => ({
      id: type,
      label: actionLabel(type),
      leading: <Icon />,
      isDisabled: EXCLUSIVE.some(
        (group) => group.includes(type) && actions.some((action) => group.includes(action.type)),
      ),
    }));
  function remove(index: number) {
    scope.set(actions.toSpliced(index, 1));
    requestAnimationFrame(() => footer.current?.querySelector("button")?.focus());
  }
  return (
    <>
      <ol className={styles.list} hidden={actions.length === 0}>
        {actions.map(({ type }, index) => {
          const Icon = ACTIONS[type].icon;
          return (
            // biome-ignore lint/suspicious/noArrayIndexKey: an action has no identity but its position.
            <li key={index} className={styles.action}>
              <span className={styles.name}>
                <Icon />
                {actionLabel(type)}
              </span>
              <div className={styles.fields}>
                <ActionFields key={type} scope={scope.at(index)} />
              </div>
              {scope.canEdit && (
                <OrderMenu
                  name={actionLabel(type)}
                  index={index}
                  count={actions.length}
                  onMove={(to) => scope.set(move(actions, index, to))}
                  onRemove={() => remove(index)}
                />
              )}
            </li>
          );
        })}
      </ol>
      {scope.canEdit && (
        <FieldGroup
          label={t("automation.actions")}
          isLabelHidden
          errorMessage={scope.errors.find(({ pointer }) => !pointer)?.detail}
        >
          <div ref={footer}>
            <Picker
              label={t("automation.actions")}
              items={items}
              onSelect={(type) => scope.set([...actions, ACTIONS[type as ActionType].initial])}
            >
              <Button size="sm" icon={Plus} isDisabled={actions.length >= ACTIONS_MAX}>
                {t("automation.addAction")}
              </Button>
            </Picker>
          </div>
        </FieldGroup>
      )}
    </>
  );
}
