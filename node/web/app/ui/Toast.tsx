import { CircleAlert, CircleCheck, X } from "lucide-react";
import * as Aria from "react-aria-components";
import { t } from "@/i18n";
import { Button } from "./Button";
import styles from "./Feedback.module.css";

interface ToastOptions {
  description?: string;
  /** Adds an Undo button. */
  undo?: () => unknown;
  action?: { label: string; run: () => unknown };
  /** Shows the toast until this aborts, instead of for a fixed time. */
  until?: AbortSignal;
  /** Called when the toast has gone without Undo. */
  onExpire?: () => unknown;
  /** Names the toasts that `toast.dismiss` closes together. */
  group?: "notifications";
}

interface Message extends Omit<ToastOptions, "undo" | "until" | "onExpire"> {
  text: string;
  isUndo: boolean;
  tone: "neutral" | "success" | "danger";
}

const MAX_VISIBLE = 3;
const queue = new Aria.UNSTABLE_ToastQueue<Message>();

function show(tone: Message["tone"], text: string, options: ToastOptions = {}): void {
  const { undo, action, description, until, group, onExpire } = options;
  let isUndone = false;
  function runUndo() {
    isUndone = true;
    return undo?.();
  }
  // A toast closes just before its button's action runs.
  const onClose = onExpire && (() => queueMicrotask(() => isUndone || onExpire()));
  const button = undo ? { label: t("common.undo"), run: runUndo } : action;
  // Old toasts are closed rather than held back, or a stale Undo would reappear later.
  for (const [index, { key, content }] of [...queue.visibleToasts].entries()) {
    const isRepeat = content.text === text && content.description === description;
    if (isRepeat || index >= MAX_VISIBLE - 1) queue.close(key);
  }
  const timeout = button || tone === "danger" ? 10_000 : 5000;
  const key = queue.add(
    { tone, text, description, group, action: button, isUndo: Boolean(undo) },
    until ? { onClose } : { timeout, onClose },
  );
  until?.addEventListener("abort", () => queue.close(key));
}

/** Shows a message for 5 seconds, or 10 if it is an error or has a button. Hover and focus pause the timer. */
export function toast(text: string, options?: ToastOptions): void {
  show("neutral", text, options);
}
toast.success = (text: string, options?: ToastOptions) => show("success", text, options);
toast.error = (text: string, options?: ToastOptions) => show("danger", text, options);
/** Presses the newest Undo button on screen. */
toast.undo = () => {
  const newest = queue.visibleToasts.find(({ content }) => content.isUndo);
  if (!newest) return;
  queue.close(newest.key);
  newest.content.action?.run();
};
toast.dismiss = (group: NonNullable<ToastOptions["group"]>) => {
  for (const { key, content } of [...queue.visibleToasts]) if (content.group === group) queue.close(key);
};

/** The region that toasts appear in. Keyboard users reach it with F6. */
export function Toaster() {
  return (
    <Aria.UNSTABLE_ToastRegion queue={queue} className={styles.toasts}>
      {({ toast: item }) => {
        const { tone, text, description, action } = item.content;
        return (
          <Aria.UNSTABLE_Toast toast={item} className={styles.toast} data-tone={tone}>
            {tone === "success" && <CircleCheck />}
            {tone === "danger" && <CircleAlert />}
            <div className={styles.toastBody}>
              <Aria.UNSTABLE_ToastContent className={styles.toastText}>
                <Aria.Text slot="title">{text}</Aria.Text>
                {description && (
                  <Aria.Text slot="description" className={styles.description}>
                    {description}
                  </Aria.Text>
                )}
              </Aria.UNSTABLE_ToastContent>
              {action && (
                <Button
                  size="sm"
                  onPress={() => {
                    queue.close(item.key);
                    action.run();
                  }}
                >
                  {action.label}
                </Button>
              )}
            </div>
            <Button slot="close" size="sm" variant="ghost" icon={X} aria-label={t("ui.dismiss")} />
          </Aria.UNSTABLE_Toast>
        );
      }}
    </Aria.UNSTABLE_ToastRegion>
  );
}
