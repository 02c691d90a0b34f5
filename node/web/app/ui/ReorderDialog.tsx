import { ArrowDown, ArrowUp, GripVertical } from "lucide-react";
import { useState } from "react";
import { t } from "@/i18n";
import { Button } from "./Button";
import { Dialog } from "./Dialog";
import styles from "./ReorderDialog.module.css";

interface ReorderDialogProps {
  title: string;
  description: string;
  /** An item moves only within its group. */
  groups: { title?: string; items: { id: string; title: string }[] }[];
  /** Receives the IDs of all groups in their new order, or none for the default. */
  onChange: (ids: string[]) => void;
  onClose: () => void;
}

/** Reorders items by dragging, or with buttons. Each move applies at once. */
export function ReorderDialog({ groups, onChange, onClose, ...texts }: ReorderDialogProps) {
  const [dragged, setDragged] = useState<string>();
  function move(id: string, to: number) {
    const all = groups.map(({ items }) => items.map((item) => item.id));
    const moved = (ids: string[]) => ids.filter((other) => other !== id).toSpliced(to, 0, id);
    if (to >= 0) onChange(all.flatMap((ids) => (ids.includes(id) ? moved(ids) : ids)));
  }
  const footer = (
    <>
      <Button variant="ghost" onPress={() => onChange([])}>
        {t("ui.order.reset")}
      </Button>
      <Button slot="close" variant="primary">
        {t("common.done")}
      </Button>
    </>
  );
  return (
    <Dialog {...texts} isOpen size="sm" footer={footer} onOpenChange={onClose}>
      {groups.map(({ title: heading = "", items }) => (
        <div key={heading} className={styles.order}>
          {heading && <h3>{heading}</h3>}
          <ol onDragOver={(event) => dragged && event.preventDefault()} onDrop={(event) => event.preventDefault()}>
            {items.map(({ id, title }, index) => (
              <li
                key={id}
                draggable
                data-dragged={id === dragged || undefined}
                onDragStart={({ dataTransfer }) => {
                  dataTransfer.setData("text/plain", title);
                  setDragged(id);
                }}
                onDragEnter={() => dragged && items.some((item) => item.id === dragged) && move(dragged, index)}
                onDragEnd={() => setDragged(undefined)}
              >
                <GripVertical />
                <span className="truncate">{title}</span>
                {/* They stay enabled at the ends, because a disabled button would lose the focus. */}
                <Button
                  variant="ghost"
                  size="sm"
                  icon={ArrowUp}
                  aria-label={t("ui.order.up", { title })}
                  onPress={() => move(id, index - 1)}
                />
                <Button
                  variant="ghost"
                  size="sm"
                  icon={ArrowDown}
                  aria-label={t("ui.order.down", { title })}
                  onPress={() => move(id, index + 1)}
                />
              </li>
            ))}
          </ol>
        </div>
      ))}
    </Dialog>
  );
}
