import { type ComponentProps, type ReactNode, useEffect, useRef, useState } from "react";
import { t } from "@/i18n";
import { Form } from "@/ui";
import styles from "./Kit.module.css";
import { SaveBar } from "./SaveBar";
import { pathLabel } from "./schema/labels";
import { type FormStatus, isConflict } from "./useForm";

/** Opens the folded sections around an element. */
function reveal(element: Element) {
  for (let parent = element.parentElement; parent; parent = parent.parentElement) {
    if (parent instanceof HTMLDetailsElement) parent.open = true;
  }
}

interface SettingsFormProps {
  form: FormStatus;
  /** Leaves the form of a new item. */
  onCancel?: () => void;
  bar?: Pick<ComponentProps<typeof SaveBar>, "saveLabel" | "keepsDraft">;
  children: ReactNode;
}

/** A column of cards with the save bar. An error that no field shows appears in the bar. */
export function SettingsForm({ form, onCancel, bar, children }: SettingsFormProps) {
  const root = useRef<HTMLDivElement>(null);
  const [isShownAtField, setShownAtField] = useState(false);
  const { failure, errors } = form;
  useEffect(() => {
    const invalid = failure ? [...(root.current?.querySelectorAll("[data-invalid]") ?? [])] : [];
    setShownAtField(invalid.length > 0);
    invalid.forEach(reveal);
    invalid[0]?.scrollIntoView({ block: "center" });
    invalid[0]?.querySelector<HTMLElement>("input, textarea, [contenteditable], button")?.focus();
  }, [failure]);
  const details = errors.map(({ pointer, detail }) =>
    [pathLabel(pointer.split("/").slice(1)), detail].filter(Boolean).join(": "),
  );

  return (
    <div ref={root} onInvalidCapture={({ target }) => reveal(target as Element)}>
      <Form
        className={styles.stack}
        onSubmit={({ target, currentTarget }) => {
          if (target === currentTarget && (form.isDirty || form.isNew)) void form.submit();
        }}
      >
        {children}
      </Form>
      {form.canEdit && (
        <SaveBar
          {...bar}
          isNew={form.isNew}
          isDirty={form.isDirty}
          isPending={form.isPending}
          error={errors.length ? (isShownAtField ? t("settings.fixErrors") : details.join(" ")) : failure}
          conflict={
            isConflict(failure)
              ? { onReload: form.discard, onOverwrite: () => form.submit({ overwrite: true }) }
              : undefined
          }
          onSave={() => root.current?.querySelector("form")?.requestSubmit()}
          onDiscard={(form.isNew && onCancel) || form.discard}
        />
      )}
    </div>
  );
}
