import clsx from "clsx";
import { type ReactNode, useContext } from "react";
import * as Aria from "react-aria-components";
import styles from "./Tabs.module.css";
import type { Styled } from "./types";

export function TabList<T extends object>({ className, ...props }: Styled<Aria.TabListProps<T>>) {
  return <Aria.TabList {...props} className={clsx(styles.list, className)} />;
}

export function Tab({ className, ...props }: Styled<Aria.TabProps>) {
  return <Aria.Tab {...props} className={clsx(styles.tab, className)} />;
}

/**
 * Wraps what has effects and is inside `Tabs`, but outside a panel. `Tabs` renders its children a second time, hidden,
 * to find the tabs. That copy would register commands too, and open dialogs that have no buttons.
 */
export function BesideTabs({ children }: { children: ReactNode }) {
  return useContext(Aria.TabListStateContext) ? children : null;
}
