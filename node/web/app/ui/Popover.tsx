import clsx from "clsx";
import * as Aria from "react-aria-components";
import styles from "./Overlay.module.css";
import type { Styled } from "./types";

/** The floating surface of menus, selects and popovers. */
export function PopoverSurface({ className, ...props }: Styled<Aria.PopoverProps>) {
  return <Aria.Popover offset={4} containerPadding={8} {...props} className={clsx(styles.popover, className)} />;
}

interface PopoverProps extends Styled<Omit<Aria.PopoverProps, "children">> {
  label: string;
  padded?: boolean;
  children: Aria.DialogProps["children"];
}

/** A small dialog anchored to the button of the enclosing `DialogTrigger`. */
export function Popover({ label, padded, children, placement = "bottom start", ...props }: PopoverProps) {
  return (
    <PopoverSurface placement={placement} {...props}>
      <Aria.Dialog aria-label={label} className={clsx(styles.popoverContent, padded && styles.padded)}>
        {children}
      </Aria.Dialog>
    </PopoverSurface>
  );
}
