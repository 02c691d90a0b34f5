import { ArrowDown, ArrowUp, GripVertical } from "lucide-react";
import { useState } from "react";
import { t } from "@/i18n";
import { Button, Dialog } from "@/ui";
import { useSectionOrder } from "./order";
import styles from "./Panel.module.css";

/** Reorders the side panel by dragging, or with buttons. Each move applies at once. */
export function ReorderDialog({
  sections,
  onClose,
}: {
  sections: { id: string; title: string }[];
  onClose: () => void;
}) {
  const ids = sections.map(({ id }) => id);
  function move(id: string, to: number) {
    if (to >= 0) useSectionOrder.setState({ ids: ids.filter((other) => other !== id).toSpliced(to, 0, id) });
  }
  const [dragged, setDragged] = useState<string>();
  return (
    <Dialog
      isOpen
      size="sm"
      title={t("panel.order.title")}
      description={t("panel.order.hint")}
      onOpenChange={onClose}
      footer={
        <>
          <Button variant="ghost" onPress={() => useSectionOrder.setState({ ids: [] })}>
            {t("panel.order.reset")}
          </Button>
          <Button slot="close" variant="primary">
            {t("common.done")}
          </Button>
        </>
      }
    >
      <ol
        className={styles.order}
        onDragOver={(event) => dragged && event.preventDefault()}
        onDrop={(event) => event.preventDefault()}
      >
        {sections.map(({ id, title }, index) => (
          <li
            key={id}
            draggable
            data-dragged={id === dragged || undefined}
            onDragStart={({ dataTransfer }) => {
              dataTransfer.setData("text/plain", title);
              setDragged(id);
            }}
            onDragEnter={() => dragged && move(dragged, index)}
            onDragEnd={() => setDragged(undefined)}
          >
            <GripVertical />
            <span className="truncate">{title}</span>
            {/* They stay enabled at the ends, because a disabled button would lose the focus. */}
            <Button
              variant="ghost"
              size="sm"
              icon={ArrowUp}
              aria-label={t("panel.order.up", { title })}
              onPress={() => move(id, index - 1)}
            />
            <Button
              variant="ghost"
              size="sm"
              icon={ArrowDown}
              aria-label={t("panel.order.down", { title })}
              onPress={() => move(id, index + 1)}
            />
          </li>
        ))}
      </ol>
    </Dialog>
  );
}
