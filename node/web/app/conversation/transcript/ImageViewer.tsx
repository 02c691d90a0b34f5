import { ChevronLeft, ChevronRight } from "lucide-react";
import { useEffect, useState } from "react";
import { t } from "@/i18n";
import { Dialog, IconButton } from "@/ui";
import styles from "./ImageViewer.module.css";

const STEPS: Record<string, number | undefined> = { ArrowLeft: -1, ArrowRight: 1 };

/** Shows the image of an attachment's `link` at full size, and steps through the others in its transcript. */
export function ImageViewer({ link, onClose }: { link: HTMLAnchorElement; onClose: () => void }) {
  const [links] = useState(() => [
    ...(link.closest("[role=log]")?.querySelectorAll<HTMLAnchorElement>("a[data-image]") ?? [link]),
  ]);
  const [offset, setOffset] = useState(links.indexOf(link));
  useEffect(() => {
    function onKeyDown({ key, altKey, metaKey }: KeyboardEvent) {
      const step = STEPS[key];
      if (step && !altKey && !metaKey) setOffset((before) => before + step);
    }
    document.addEventListener("keydown", onKeyDown, true);
    return () => document.removeEventListener("keydown", onKeyDown, true);
  }, []);
  const count = links.length;
  const index = ((offset % count) + count) % count;
  const { href, dataset } = links[index] ?? link;
  const name = dataset.image ?? "";
  const footer = (
    <div className={styles.controls}>
      <a href={href} target="_blank" rel="noopener noreferrer">
        {t("conversation.viewer.open")}
      </a>
      {count > 1 && (
        <>
          <IconButton
            icon={ChevronLeft}
            label={t("conversation.viewer.previous")}
            onPress={() => setOffset(offset - 1)}
          />
          <span role="status">{t("conversation.viewer.position", { position: index + 1, count })}</span>
          <IconButton icon={ChevronRight} label={t("conversation.viewer.next")} onPress={() => setOffset(offset + 1)} />
        </>
      )}
    </div>
  );
  return (
    <Dialog isOpen size="lg" className={styles.viewer} title={name} footer={footer} onOpenChange={onClose}>
      <img key={href} src={href} alt={name} />
    </Dialog>
  );
}
