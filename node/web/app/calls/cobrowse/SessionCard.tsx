import { Link } from "react-aria-components";
import { useStore } from "zustand";
import { customerName, useConversation } from "@/data";
import { t } from "@/i18n";
import { Avatar, Button, Identifier } from "@/ui";
import styles from "../CallPanel.module.css";
import type { CobrowseSession } from "./session";

/** Stands for a session whose page is not on screen. */
export function SessionCard({ session, onOpen }: { session: CobrowseSession; onOpen: (conversation: string) => void }) {
  const status = useStore(session.store, (state) => !state.isOnScreen && state.status);
  const { data: conversation } = useConversation(session.conversation);
  if (!status) return null;

  const name = conversation ? customerName(conversation) : t("agent.customer");
  function show() {
    session.store.setState({ isMinimized: false });
    onOpen(session.conversation);
  }
  return (
    <section aria-label={t("cobrowse.title")} className={styles.panel}>
      <div className={styles.header}>
        <Avatar name={name} />
        <div className={styles.who}>
          <Link className="truncate" onPress={show}>
            <Identifier>{name}</Identifier>
          </Link>
          <span role="status" data-status={status}>
            {t(`cobrowse.status.${status}`)}
          </span>
        </div>
      </div>
      <div className={styles.controls}>
        {status !== "requesting" && <Button onPress={show}>{t("cobrowse.show")}</Button>}
        <Button variant="danger" className={styles.end} onPress={() => session.end()}>
          {t(status === "requesting" ? "common.cancel" : "cobrowse.end")}
        </Button>
      </div>
    </section>
  );
}
