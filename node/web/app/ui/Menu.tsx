import clsx from "clsx";
import { Check, ChevronRight, type LucideIcon } from "lucide-react";
import type { ReactNode } from "react";
import * as Aria from "react-aria-components";
import { Kbd } from "./Kbd";
import styles from "./List.module.css";
import { PopoverSurface } from "./Popover";
import type { Styled } from "./types";

interface MenuProps<T> extends Styled<Aria.MenuProps<T>> {
  placement?: Aria.PopoverProps["placement"];
  /** Static content above the items. */
  header?: ReactNode;
  /** Static content below the items. Unlike a header, it can appear late without moving them. */
  footer?: ReactNode;
}

/** A list of actions. It is the second child of a `MenuTrigger` or `SubmenuTrigger`. */
export function Menu<T extends object>({ placement, header, footer, className, ...props }: MenuProps<T>) {
  return (
    <PopoverSurface placement={placement}>
      {header}
      <Aria.Menu {...props} className={clsx(styles.list, className)} />
      {footer}
    </PopoverSurface>
  );
}

interface MenuItemProps extends Styled<Omit<Aria.MenuItemProps, "children">> {
  icon?: LucideIcon;
  leading?: ReactNode;
  trailing?: ReactNode;
  shortcut?: string;
  description?: ReactNode;
  isDanger?: boolean;
  children: ReactNode;
}

/** An action or link in a menu. Give it a `textValue` if its child is not a string. */
export function MenuItem({
  icon: Icon,
  leading,
  trailing,
  shortcut,
  description,
  isDanger,
  className,
  children,
  ...props
}: MenuItemProps) {
  return (
    <Aria.MenuItem
      textValue={typeof children === "string" ? children : undefined}
      {...props}
      className={clsx(styles.item, isDanger && styles.danger, className)}
    >
      {({ isSelected, hasSubmenu }) => (
        <>
          {Icon ? <Icon className={styles.icon} /> : leading}
          <span className={styles.text}>
            <Aria.Text slot="label" className={styles.label}>
              {children}
            </Aria.Text>
            {description && (
              <Aria.Text slot="description" className={styles.detail}>
                {description}
              </Aria.Text>
            )}
          </span>
          {trailing && <span className={styles.detail}>{trailing}</span>}
          {shortcut && <Kbd shortcut={shortcut} />}
          {isSelected && <Check className={styles.check} />}
          {hasSubmenu && <ChevronRight size={14} className={styles.icon} />}
        </>
      )}
    </Aria.MenuItem>
  );
}

/** A group of menu items, which can have its own selection. */
export function MenuSection({
  title,
  children,
  ...props
}: Omit<Aria.MenuSectionProps<object>, "children"> & { title?: string; children: ReactNode }) {
  return (
    <Aria.MenuSection {...props}>
      {title && <Aria.Header className={styles.heading}>{title}</Aria.Header>}
      {children}
    </Aria.MenuSection>
  );
}

export function MenuSeparator() {
  return <Aria.Separator className={styles.separator} />;
}
