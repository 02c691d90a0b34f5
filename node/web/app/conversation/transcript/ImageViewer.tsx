import { ChevronLeft, ChevronRight, ZoomIn, ZoomOut } from "lucide-react";
import { useCallback, useEffect, useRef, useState } from "react";
import { t } from "@/i18n";
import { Dialog, IconButton } from "@/ui";
import { ZOOM_STEP, type Zoom, zoomable } from "../../../widget/zoom";
import styles from "./ImageViewer.module.css";

const STEPS: Record<string, number | undefined> = { ArrowLeft: -1, ArrowRight: 1 };

/** Shows the image of an attachment's `link` with zoom, and steps through the others in its transcript. */
export function ImageViewer({ link, onClose }: { link: HTMLAnchorElement; onClose: () => void }) {
  const [links] = useState(() => [
    ...(link.closest("[role=log]")?.querySelectorAll<HTMLAnchorElement>("a[data-image]") ?? [link]),
  ]);
  const [offset, setOffset] = useState(links.indexOf(link));
  const zoom = useRef<Zoom>(undefined);
  const attach = useCallback((image: HTMLImageElement | null) => {
    zoom.current = image?.parentElement ? zoomable(image.parentElement, image) : undefined;
  }, []);
  useEffect(() => {
    function onKeyDown(event: KeyboardEvent) {
      if (zoom.current?.onKey(event)) return;
      const { key, altKey, metaKey } = event;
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
      <div className={styles.links}>
        <a href={href} download={name} target="_blank" rel="noopener noreferrer">
          {t("common.download")}
        </a>
        <a href={href} target="_blank" rel="noopener noreferrer">
          {t("conversation.viewer.open")}
        </a>
      </div>
      <IconButton
        icon={ZoomOut}
        label={t("conversation.viewer.zoomOut")}
        onPress={() => zoom.current?.by(1 / ZOOM_STEP)}
      />
      <IconButton icon={ZoomIn} label={t("conversation.viewer.zoomIn")} onPress={() => zoom.current?.by(ZOOM_STEP)} />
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
      {/* biome-ignore lint/a11y/noNoninteractiveTabindex: a region that scrolls must be reachable by keyboard. */}
      <div className={styles.stage} tabIndex={0}>
        <img key={href} ref={attach} src={href} alt={name} />
      </div>
    </Dialog>
  );
}
