import clsx from "clsx";
import type { LucideIcon } from "lucide-react";
import type { ReactNode, Ref } from "react";
import * as Aria from "react-aria-components";
import styles from "./Button.module.css";
import { Spinner } from "./Loading";
import { Tooltip } from "./Tooltip";
import type { Styled } from "./types";

interface Appearance {
  variant?: "secondary" | "primary" | "ghost" | "danger" | "note";
  size?: "sm" | "md" | "lg";
}

interface Content {
  icon?: LucideIcon;
  iconEnd?: LucideIcon;
  children?: ReactNode;
}

interface IconContent {
  icon: LucideIcon;
  /** The accessible name, also shown as a tooltip. */
  label: string;
  shortcut?: string;
}

type BaseProps = Styled<Omit<Aria.ButtonProps, "children">> & Appearance & { ref?: Ref<HTMLButtonElement> };
export type ButtonProps = BaseProps & Content;
export type IconButtonProps = BaseProps & IconContent;

/** A button. While `isPending`, it shows a spinner and ignores presses but keeps focus. */
export function Button({
  variant = "secondary",
  size = "md",
  icon: Icon,
  iconEnd: IconEnd,
  className,
  children,
  isPending,
  ...props
}: ButtonProps) {
  // React Aria's own `isPending` leaves an unlabeled image in its live region if the button then disappears.
  const pending = isPending && ({ "aria-disabled": true, type: "button", onPress: undefined } as const);
  return (
    <Aria.Button {...props} {...pending} className={clsx(styles.button, styles[variant], styles[size], className)}>
      {isPending ? <Spinner isDecorative /> : Icon && <Icon />}
      {children}
      {IconEnd && <IconEnd size={14} />}
    </Aria.Button>
  );
}

/** A link that looks like a button. */
export function LinkButton({
  variant = "secondary",
  size = "md",
  icon: Icon,
  iconEnd: IconEnd,
  className,
  children,
  ...props
}: Styled<Omit<Aria.LinkProps, "children">> & Appearance & Content) {
  return (
    <Aria.Link {...props} className={clsx(styles.button, styles[variant], styles[size], className)}>
      {Icon && <Icon />}
      {children}
      {IconEnd && <IconEnd size={14} />}
    </Aria.Link>
  );
}

/** A square button with an icon and a tooltip. */
export function IconButton({ label, shortcut, variant = "ghost", className, ...props }: IconButtonProps) {
  return (
    <Tooltip content={label} shortcut={shortcut}>
      <Button aria-label={label} {...props} variant={variant} className={clsx(styles.square, className)} />
    </Tooltip>
  );
}

/** An icon button that is on or off, such as Bold or Mute. */
export function ToggleIconButton({
  icon: Icon,
  label,
  shortcut,
  variant = "ghost",
  size = "md",
  className,
  ...props
}: Styled<Omit<Aria.ToggleButtonProps, "children">> & Appearance & IconContent) {
  return (
    <Tooltip content={label} shortcut={shortcut}>
      <Aria.ToggleButton
        aria-label={label}
        {...props}
        className={clsx(styles.button, styles.square, styles[variant], styles[size], className)}
      >
        <Icon />
      </Aria.ToggleButton>
    </Tooltip>
  );
}
