import type { ReactNode } from "react";
import * as Aria from "react-aria-components";
import { Kbd } from "./Kbd";
import styles from "./Overlay.module.css";

interface TooltipProps {
  content: ReactNode;
  shortcut?: string;
  placement?: Aria.TooltipProps["placement"];
  /** A React Aria button or link, or an element inside `Focusable`. */
  children: ReactNode;
}

/** A hint shown on hover and keyboard focus. Touch screens never show it. */
export function Tooltip({ content, shortcut, placement = "bottom", children }: TooltipProps) {
  return (
    <Aria.TooltipTrigger delay={500} closeDelay={0}>
      {children}
      <Aria.Tooltip className={styles.tooltip} placement={placement} offset={6}>
        {content}
        {shortcut && <Kbd shortcut={shortcut} />}
      </Aria.Tooltip>
    </Aria.TooltipTrigger>
  );
}
