import { Plus, Search } from "lucide-react";
import { type ReactNode, useContext, useState } from "react";
import * as Aria from "react-aria-components";
import { t } from "@/i18n";
import styles from "./List.module.css";
import { contains } from "./match";
import { Option, type OptionItem } from "./Option";
import { Popover } from "./Popover";

export interface PickerItem extends OptionItem {
  /** The heading to list the item under. */
  section?: string;
}

interface PickerListProps {
  label: string;
  items: readonly PickerItem[];
  selected?: readonly string[];
  multiple?: boolean;
  /** Called with the item that was pressed, whether or not it was already selected. */
  onSelect: (id: string) => void;
  /** Offers to create an item from text that matches no label exactly. */
  onCreate?: (text: string) => void;
  /** Leaves filtering to the caller, which replaces `items`. */
  onSearch?: (text: string) => void;
  placeholder?: string;
  emptyText?: string;
  footer?: ReactNode;
}

const CREATE = "picker:create";
/** Keeps typing fast in a workspace with thousands of agents or tags. */
const MAX_VISIBLE = 100;

/** A search box above a list of choices. Arrow keys move through the list while the box keeps focus. */
export function PickerList({
  label,
  items,
  selected = [],
  multiple,
  onSelect,
  onCreate,
  onSearch,
  placeholder,
  emptyText,
  footer,
}: PickerListProps) {
  const [input, setInput] = useState("");
  const text = input.trim();
  const matches = onSearch ? items : items.filter((item) => contains(`${item.label} ${item.description ?? ""}`, text));
  const sections = Map.groupBy(matches.slice(0, MAX_VISIBLE), (item) => item.section);
  const canCreate = onCreate && text && !items.some((item) => item.label.toLowerCase() === text.toLowerCase());

  function search(value: string) {
    setInput(value);
    onSearch?.(value);
  }
  function select(keys: Aria.Selection) {
    if (keys === "all") return;
    const pressed = [...keys].map(String).find((id) => !selected.includes(id)) ?? selected.find((id) => !keys.has(id));
    if (pressed === CREATE) {
      onCreate?.(text);
      search("");
    } else if (pressed !== undefined) {
      onSelect(pressed);
    }
  }

  return (
    <div className={styles.picker}>
      <Aria.Autocomplete inputValue={input} onInputChange={search}>
        <Aria.TextField aria-label={label} autoFocus className={styles.search}>
          <Search className={styles.icon} />
          <Aria.Input role="combobox" aria-expanded placeholder={placeholder ?? t("ui.searchPlaceholder")} />
        </Aria.TextField>
        <Aria.ListBox
          aria-label={label}
          className={styles.list}
          selectionMode={multiple ? "multiple" : "single"}
          selectedKeys={selected}
          onSelectionChange={select}
          escapeKeyBehavior="none"
          shouldFocusOnHover
          renderEmptyState={() => <p className={styles.empty}>{emptyText ?? t("common.noResults")}</p>}
        >
          {[...sections].flatMap(([section, members]) => {
            const options = members.map((item) => <Option key={item.id} {...item} />);
            if (!section) return options;
            return (
              <Aria.ListBoxSection key={`section:${section}`}>
                <Aria.Header className={styles.heading}>{section}</Aria.Header>
                {options}
              </Aria.ListBoxSection>
            );
          })}
          {canCreate && <Option id={CREATE} label={t("ui.create", { text })} leading={<Plus />} />}
        </Aria.ListBox>
      </Aria.Autocomplete>
      {matches.length > MAX_VISIBLE && (
        <p className={styles.heading}>{t("ui.moreMatches", { count: matches.length - MAX_VISIBLE })}</p>
      )}
      {footer && <div className={styles.footer}>{footer}</div>}
    </div>
  );
}

function ClosingList({ onSelect, onCreate, ...props }: PickerListProps) {
  const popover = useContext(Aria.OverlayTriggerStateContext);
  const closing = (action: (value: string) => void) => (value: string) => {
    if (!props.multiple) popover?.close();
    action(value);
  };
  return <PickerList {...props} onSelect={closing(onSelect)} onCreate={onCreate && closing(onCreate)} />;
}

export interface PickerProps extends PickerListProps {
  isOpen?: boolean;
  onOpenChange?: (isOpen: boolean) => void;
  placement?: Aria.PopoverProps["placement"];
  /** The button that opens the picker. */
  children: ReactNode;
}

/** A searchable list in a popover. It closes after a choice, unless it is `multiple`. */
export function Picker({ isOpen, onOpenChange, placement, children, ...props }: PickerProps) {
  return (
    <Aria.DialogTrigger isOpen={isOpen} onOpenChange={onOpenChange}>
      {children}
      <Popover label={props.label} placement={placement} className={styles.pickerPopover}>
        <ClosingList {...props} />
      </Popover>
    </Aria.DialogTrigger>
  );
}
