import clsx from "clsx";
import * as Aria from "react-aria-components";
import styles from "./Tabs.module.css";
import type { Styled } from "./types";

export function TabList<T extends object>({ className, ...props }: Styled<Aria.TabListProps<T>>) {
  return <Aria.TabList {...props} className={clsx(styles.list, className)} />;
}

export function Tab({ className, ...props }: Styled<Aria.TabProps>) {
  return <Aria.Tab {...props} className={clsx(styles.tab, className)} />;
}
