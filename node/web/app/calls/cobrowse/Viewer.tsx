import { Eraser, Minimize2, RefreshCw } from "lucide-react";
import { useLayoutEffect, useState } from "react";
import { useStore } from "zustand";
import { t } from "@/i18n";
import { Badge, Button, IconButton } from "@/ui";
import styles from "./Cobrowse.module.css";
import { Player } from "./player";
import { Stage } from "./Stage";
import type { CobrowseSession } from "./session";

/** The customer's page beside the conversation, once they have accepted. */
export function Viewer({ session }: { session: CobrowseSession }) {
  const isOpen = useStore(session.store, ({ startedAt, isMinimized }) => Boolean(startedAt) && !isMinimized);
  return isOpen && <OpenViewer key={session.id} session={session} />;
}

function OpenViewer({ session }: { session: CobrowseSession }) {
  const [player] = useState(() => new Player());
  const status = useStore(session.store, (state) => state.status);
  const hasHighlight = useStore(session.store, (state) => state.highlight !== undefined);
  const address = useStore(player.store, (state) => state.address);
  const isHidden = useStore(player.store, (state) => state.isHidden);
  useLayoutEffect(() => {
    session.store.setState({ isOnScreen: true });
    return () => session.store.setState({ isOnScreen: false });
  }, [session]);

  const shown = status === "live" && isHidden ? "hidden" : status;
  return (
    <section aria-label={t("cobrowse.title")} className={styles.viewer} data-cobrowse={status}>
      <div className={styles.toolbar}>
        <span role="status">
          <Badge tone={shown === "live" ? "success" : "warning"}>{t(`cobrowse.status.${shown}`)}</Badge>
        </span>
        <span className={`truncate ${styles.address}`}>{address}</span>
        <IconButton
          icon={Eraser}
          label={t("cobrowse.clear")}
          isDisabled={!hasHighlight}
          onPress={() => session.mark({ highlight: undefined })}
        />
        <IconButton icon={RefreshCw} label={t("cobrowse.refresh")} onPress={() => session.restart()} />
        <IconButton
          icon={Minimize2}
          label={t("calls.minimize")}
          onPress={() => session.store.setState({ isMinimized: true })}
        />
        <Button variant="danger" onPress={() => session.end()}>
          {t("cobrowse.end")}
        </Button>
      </div>
      <Stage session={session} player={player} />
      <p className={styles.hint}>{t("cobrowse.hint")}</p>
    </section>
  );
}
