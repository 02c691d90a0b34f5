import clsx from "clsx";
import { Search, X } from "lucide-react";
import type { ReactNode, Ref } from "react";
import * as Aria from "react-aria-components";
import styles from "./Field.module.css";
import type { Styled } from "./types";

export interface FieldProps {
  /** The visible label. A field without one needs an `aria-label`. */
  label?: string;
  description?: ReactNode;
  /** Marks the field as invalid and says why. */
  errorMessage?: string;
  placeholder?: string;
  size?: "sm" | "md" | "lg";
}

/** Returns the props for an error from the caller. Native validation would block the form from being sent again. */
export function invalidProps(errorMessage?: string) {
  return errorMessage ? ({ isInvalid: true, validationBehavior: "aria" } as const) : {};
}

/** React Aria validates a field on this event, which browsers send only when the field loses the focus. */
const revalidate = (input: EventTarget) => input.dispatchEvent(new Event("change"));

/**
 * Makes the errors of all text fields follow typing, and keeps them from changing during a press. Pressing a button
 * takes the focus from a field, and an error that came or went would move the button before it is released.
 */
export function watchValidation(): void {
  const listen = (types: string, listener: (event: Event, target: Element) => void) => {
    for (const type of types.split(" ")) addEventListener(type, (e) => listener(e, e.target as Element), true);
  };
  let isPressed = false;
  let postponed: Element | undefined;
  listen("input", (_, target) => {
    // React has the new value by then.
    if (target.ariaInvalid === "true") setTimeout(revalidate, 0, target);
  });
  listen("change", (event, target) => {
    if (!isPressed || !target.matches(`.${styles.input}`)) return;
    event.stopPropagation();
    postponed = target;
  });
  // A tap moves the focus only with the mouse events that follow its pointer events.
  listen("pointerdown mousedown", () => {
    isPressed = true;
  });
  listen("pointerup pointercancel mouseup", () => {
    isPressed = false;
    if (postponed) setTimeout(revalidate, 0, postponed);
    postponed = undefined;
  });
}

/** Puts the label above a control, and the description and error below it. */
export function FieldLayout({ label, description, errorMessage, children }: FieldProps & { children: ReactNode }) {
  return (
    <>
      {label && <Aria.Label className={styles.label}>{label}</Aria.Label>}
      {children}
      {description && (
        <Aria.Text slot="description" className={styles.description}>
          {description}
        </Aria.Text>
      )}
      <Aria.FieldError className={styles.error}>{errorMessage || undefined}</Aria.FieldError>
    </>
  );
}

export interface TextFieldProps extends Styled<Aria.TextFieldProps>, FieldProps {
  multiline?: boolean;
  rows?: number;
  min?: string | number;
  max?: string | number;
  step?: string | number;
  inputRef?: Ref<HTMLInputElement>;
  /** A small button inside the end of the input. */
  action?: ReactNode;
}

export function TextField({
  label,
  description,
  errorMessage,
  placeholder,
  size = "md",
  multiline,
  rows = 3,
  min,
  max,
  step,
  inputRef,
  action,
  className,
  ...props
}: TextFieldProps) {
  return (
    <Aria.TextField {...invalidProps(errorMessage)} {...props} className={clsx(styles.field, styles[size], className)}>
      <FieldLayout label={label} description={description} errorMessage={errorMessage}>
        <div className={styles.box}>
          {multiline ? (
            <Aria.TextArea rows={rows} placeholder={placeholder} className={clsx(styles.input, styles.multiline)} />
          ) : (
            <Aria.Input
              ref={inputRef}
              min={min}
              max={max}
              step={step}
              placeholder={placeholder}
              className={styles.input}
            />
          )}
          {action && <span className={styles.action}>{action}</span>}
        </div>
      </FieldLayout>
    </Aria.TextField>
  );
}

/** A search box. Escape clears it, and Enter calls `onSubmit`. */
export function SearchField({
  label,
  description,
  errorMessage,
  placeholder,
  size = "md",
  inputRef,
  className,
  ...props
}: Styled<Aria.SearchFieldProps> & FieldProps & { inputRef?: Ref<HTMLInputElement> }) {
  return (
    <Aria.SearchField
      {...invalidProps(errorMessage)}
      {...props}
      className={clsx(styles.field, styles[size], className)}
    >
      {({ isEmpty }) => (
        <FieldLayout label={label} description={description} errorMessage={errorMessage}>
          <div className={styles.box}>
            <Search className={styles.searchIcon} />
            <Aria.Input ref={inputRef} placeholder={placeholder} className={clsx(styles.input, styles.search)} />
            {!isEmpty && (
              <Aria.Button className={styles.action}>
                <X size={14} />
              </Aria.Button>
            )}
          </div>
        </FieldLayout>
      )}
    </Aria.SearchField>
  );
}

/** A vertical stack of fields. The browser's own submission is prevented. */
export function Form({ className, onSubmit, ...props }: Styled<Aria.FormProps>) {
  return (
    <Aria.Form
      {...props}
      className={clsx(styles.form, className)}
      onSubmit={(event) => {
        event.preventDefault();
        onSubmit?.(event);
      }}
    />
  );
}
