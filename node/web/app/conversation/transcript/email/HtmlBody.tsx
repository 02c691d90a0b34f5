import { ChevronDown, ChevronRight, ImageOff } from "lucide-react";
import { type ReactNode, useEffect, useLayoutEffect, useState } from "react";
import { t } from "@/i18n";
import { usePreferences } from "@/navigation/preferences";
import { Button, useMediaQuery, usePrintJob } from "@/ui";
import styles from "./Email.module.css";
import { type Findings, FrameDocument } from "./frameDocument";

interface HtmlBodyProps {
  /** Sanitized HTML. */
  html: string;
  /** The URLs of inline images by their `cid:` URL. */
  images: ReadonlyMap<string, string>;
  sender: string;
  foldsQuotes: boolean;
  onError: () => void;
  /** What to show until the frame has loaded. */
  children: ReactNode;
}

function useIsDark(): boolean {
  const theme = usePreferences((state) => state.theme);
  const isSystemDark = useMediaQuery("(prefers-color-scheme: dark)");
  return theme === "system" ? isSystemDark : theme === "dark";
}

/** An HTML email in a frame that runs no scripts, and loads remote images only on request. */
export function HtmlBody({ html, images, sender, foldsQuotes, onError, children }: HtmlBodyProps) {
  const isPrinting = usePrintJob(Boolean);
  const isDark = useIsDark() && !isPrinting;
  const [wantsRemoteImages, setWantsRemoteImages] = useState(false);
  const [showsQuotes, setShowsQuotes] = useState(!foldsQuotes);
  const [loaded, setLoaded] = useState<{ page: FrameDocument; showsRemoteImages: boolean }>();
  const [findings, setFindings] = useState<Findings>();

  // biome-ignore lint/correctness/useExhaustiveDependencies: the frame must fit the paper before the browser prints.
  useLayoutEffect(() => {
    setFindings(
      loaded?.page.render({ html, images, showsQuotes, isDark, showsRemoteImages: loaded.showsRemoteImages }),
    );
  }, [loaded, html, images, showsQuotes, isDark, isPrinting]);
  useEffect(() => loaded?.page.watch(), [loaded]);

  // A document's policy cannot be relaxed, so remote images need a second frame. The first stays until it has loaded.
  const frame = (showsRemoteImages: boolean) => (
    <iframe
      src={showsRemoteImages ? "/email-frame/remote-images" : "/email-frame"}
      sandbox="allow-same-origin allow-popups allow-popups-to-escape-sandbox"
      title={t("email.frame", { sender })}
      className={styles.frame}
      data-loading={loaded?.showsRemoteImages !== showsRemoteImages || undefined}
      onLoad={({ currentTarget }) => {
        const page = FrameDocument.open(currentTarget);
        if (page) setLoaded({ page, showsRemoteImages });
        else onError();
      }}
    />
  );
  return (
    <div>
      {findings?.hasRemoteImages && !loaded?.showsRemoteImages && (
        <div className={styles.blocked}>
          <ImageOff size={14} />
          <span title={t("email.images.hint")}>{t("email.images.blocked")}</span>
          <Button size="sm" variant="ghost" isPending={wantsRemoteImages} onPress={() => setWantsRemoteImages(true)}>
            {t("email.images.show")}
          </Button>
        </div>
      )}
      {!loaded && children}
      <div className={styles.frames}>
        {!loaded?.showsRemoteImages && frame(false)}
        {wantsRemoteImages && frame(true)}
      </div>
      {findings?.hasQuotes && (
        <button
          type="button"
          className={styles.toggle}
          aria-expanded={showsQuotes}
          onClick={() => setShowsQuotes(!showsQuotes)}
        >
          {showsQuotes ? <ChevronDown size={12} /> : <ChevronRight size={12} />}
          {t("conversation.quoted")}
        </button>
      )}
    </div>
  );
}
