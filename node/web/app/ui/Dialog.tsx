import clsx from "clsx";
import { X } from "lucide-react";
import { type FormEvent, type ReactNode, useState } from "react";
import * as Aria from "react-aria-components";
import { errorMessage } from "@/data";
import { t } from "@/i18n";
import { Button } from "./Button";
import { Banner } from "./Feedback";
import styles from "./Overlay.module.css";

interface OverlayProps {
  /** Omit inside a `DialogTrigger`. */
  isOpen?: boolean;
  onOpenChange?: (isOpen: boolean) => void;
  /** Whether a click outside closes it. Defaults to true, except for forms, whose input would be lost. */
  isDismissable?: boolean;
  isKeyboardDismissDisabled?: boolean;
  size?: "sm" | "md" | "lg";
  role?: "dialog" | "alertdialog";
  className?: string;
  children?: ReactNode;
}

/** A modal surface without a header or padding. */
export function Modal({
  label,
  size = "md",
  role,
  isDismissable = true,
  className,
  children,
  ...props
}: OverlayProps & { label?: string }) {
  return (
    <Aria.ModalOverlay {...props} isDismissable={isDismissable} className={styles.backdrop}>
      <Aria.Modal className={clsx(styles.modal, styles[size], className)}>
        <Aria.Dialog aria-label={label} role={role} className={styles.column}>
          {children}
        </Aria.Dialog>
      </Aria.Modal>
    </Aria.ModalOverlay>
  );
}

function Header({ title }: { title: string }) {
  return (
    <div className={styles.header}>
      <Aria.Heading slot="title">{title}</Aria.Heading>
      <Button slot="close" variant="ghost" size="sm" icon={X} aria-label={t("common.close")} />
    </div>
  );
}

interface DialogProps extends OverlayProps {
  title: string;
  description?: ReactNode;
  /** The buttons, with the primary one last. A button with `slot="close"` closes the dialog. */
  footer?: ReactNode;
  /** Makes the dialog a form. The browser's own submission is prevented. */
  onSubmit?: (event: FormEvent<HTMLFormElement>) => void;
}

/** Ctrl+Enter presses the submit button, wherever the focus is. A rich text editor handles the key itself. */
function submitOnShortcut(event: Event): void {
  if (!(event instanceof KeyboardEvent) || event.key !== "Enter" || !(event.ctrlKey || event.metaKey)) return;
  const { target, currentTarget, isComposing } = event;
  if (isComposing || !(target instanceof HTMLElement) || target.isContentEditable) return;
  const button = (currentTarget as Element).querySelector<HTMLButtonElement>("button[type=submit]:enabled");
  if (!button) return;
  event.preventDefault();
  event.stopPropagation();
  if (!event.repeat) button.form?.requestSubmit(button);
}

// The dialog itself can have the focus. Its listener ends with it.
const listenForSubmit = (form: HTMLFormElement | null) =>
  form?.closest("[role$=dialog]")?.addEventListener("keydown", submitOnShortcut);

/** A modal dialog with a title, a scrolling body and a row of buttons. */
export function Dialog({ title, description, footer, onSubmit, children, ...props }: DialogProps) {
  const content = (
    <>
      <div className={styles.body}>
        {description && <div className={styles.description}>{description}</div>}
        {children}
      </div>
      {footer && <div className={styles.footer}>{footer}</div>}
    </>
  );
  function submit(event: FormEvent<HTMLFormElement>) {
    event.preventDefault();
    // React events bubble through portals, to any form that rendered this dialog.
    event.stopPropagation();
    onSubmit?.(event);
  }
  return (
    <Modal isDismissable={!onSubmit} {...props}>
      <Header title={title} />
      {onSubmit ? (
        <Aria.Form ref={listenForSubmit} className={styles.column} onSubmit={submit}>
          {content}
        </Aria.Form>
      ) : (
        content
      )}
    </Modal>
  );
}

/** A modal panel at the edge of the screen, for a pane that does not fit beside the content. */
export function Sheet({
  title,
  side = "right",
  className,
  children,
  ...props
}: OverlayProps & { title: string; side?: "left" | "right" }) {
  return (
    <Modal {...props} className={clsx(styles.sheet, styles[side], className)}>
      <Header title={title} />
      <div className={styles.sheetBody}>{children}</div>
    </Modal>
  );
}

interface ConfirmDialogProps {
  title: string;
  /** The consequence of confirming. */
  children?: ReactNode;
  confirmLabel: string;
  isDanger?: boolean;
  /** Disables the confirm button. */
  isDisabled?: boolean;
  /** The dialog closes when this resolves, and shows the error if it rejects. */
  onConfirm: () => unknown;
  isOpen: boolean;
  onOpenChange: (isOpen: boolean) => void;
}

/** Asks before an action that cannot be undone. Cancel has the focus, so a stray Enter does no harm. */
export function ConfirmDialog({
  title,
  children,
  confirmLabel,
  isDanger,
  isDisabled,
  onConfirm,
  isOpen,
  onOpenChange,
}: ConfirmDialogProps) {
  const [isPending, setPending] = useState(false);
  const [failure, setFailure] = useState<string>();
  function setOpen(open: boolean) {
    setFailure(undefined);
    onOpenChange(open);
  }
  async function confirm() {
    setPending(true);
    try {
      await onConfirm();
      setOpen(false);
    } catch (error) {
      setFailure(errorMessage(error));
    } finally {
      setPending(false);
    }
  }
  return (
    <Dialog
      role="alertdialog"
      size="sm"
      title={title}
      description={children}
      isOpen={isOpen}
      onOpenChange={setOpen}
      footer={
        <>
          <Button slot="close" autoFocus>
            {t("common.cancel")}
          </Button>
          <Button
            variant={isDanger ? "danger" : "primary"}
            isDisabled={isDisabled}
            isPending={isPending}
            onPress={confirm}
          >
            {confirmLabel}
          </Button>
        </>
      }
    >
      {failure && <Banner tone="danger">{failure}</Banner>}
    </Dialog>
  );
}
