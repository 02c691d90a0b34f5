import { Check, Ellipsis, type IconNode } from "lucide";
import { addStyles, h, icon, iconButton } from "../dom";
import { t } from "../i18n";
import css from "../styles/menu.css?inline";

export interface MenuItem {
  id: string;
  icon?: IconNode;
  label: string;
  /** The language of the label, if it is not the current one. */
  lang?: string;
  /** Makes the item one of several alternatives. */
  isChecked?: boolean;
  run?(): unknown;
  /** The items that replace the menu's when this one is selected. */
  items?(): MenuItem[];
}

export type Items = () => (MenuItem | false | undefined)[];

/** A menu button, with the keys of the WAI-ARIA pattern. `items` is called each time that it opens. */
export function menu(
  root: ShadowRoot,
  items: Items,
  { id, icon: shapes, label }: { id?: string; icon: IconNode; label: string } = {
    id: "menu",
    icon: Ellipsis,
    label: t("chat.menu"),
  },
): HTMLElement {
  addStyles(root, css);
  const button = iconButton(shapes, label, { id, "aria-haspopup": "menu", "aria-expanded": false });
  const list = h("div", { role: "menu", hidden: true, tabIndex: -1 });
  const element = h("div", { className: "menu" }, button, list);
  let buttons: HTMLElement[] = [];

  function setOpen(isOpen: boolean) {
    list.hidden = !isOpen;
    button.setAttribute("aria-expanded", String(isOpen));
  }
  function close() {
    button.focus();
    setOpen(false);
  }
  function render({ id, icon: shapes, label, lang, isChecked, run, items }: MenuItem) {
    const onclick = () => {
      if (items) return show(items, label);
      close();
      run?.();
    };
    const role = isChecked === undefined ? "menuitem" : "menuitemradio";
    const state = { "aria-checked": isChecked, "aria-haspopup": items && "menu" };
    return h(
      "button",
      { id, role, lang, tabIndex: -1, onclick, ...state },
      icon(shapes ?? (isChecked ? Check : [])),
      label,
    );
  }
  function show(source: Items, name: string) {
    // Removing the focused item would close the menu.
    list.focus();
    buttons = source().flatMap((item) => (item ? render(item) : []));
    list.replaceChildren(...buttons);
    list.setAttribute("aria-label", name);
    setOpen(true);
    (list.querySelector<HTMLElement>('[aria-checked="true"]') ?? buttons[0])?.focus();
  }

  button.onclick = () => (list.hidden ? show(items, label) : close());
  list.onkeydown = (event) => {
    const at = buttons.indexOf(event.target as HTMLElement);
    const next = { ArrowDown: (at + 1) % buttons.length, ArrowUp: at - 1, Home: 0, End: -1 }[event.key];
    if (next !== undefined) buttons.at(next)?.focus();
    else if (event.key === "Escape") close();
    else return;
    event.preventDefault();
  };
  // A list that scrolls needs one tab stop.
  list.addEventListener("focusin", ({ target }) => {
    for (const item of buttons) item.tabIndex = item === target ? 0 : -1;
  });
  // Safari does not focus a clicked button, so the menu would close before the click.
  element.onmousedown = (event) => event.preventDefault();
  list.addEventListener("focusout", ({ relatedTarget }) => list.contains(relatedTarget as Node) || setOpen(false));
  return element;
}
