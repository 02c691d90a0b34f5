import { WifiOff } from "lucide-react";
import { useEffect, useState } from "react";
import { errorMessage, fallbackSignInUrl, getConnection, useConnectionState } from "@/data";
import { t } from "@/i18n";
import { Button, LinkButton, reloadWhenReachable, Spinner, useNow } from "@/ui";
import styles from "./ConnectionBanner.module.css";

const STALL_MS = 3000;
const STALL_CHECK_MS = 500;

/** Returns whether `condition` has been true for `ms`. */
function useLasting(condition: boolean, ms: number): boolean {
  const [hasLasted, setLasted] = useState(false);
  useEffect(() => {
    setLasted(false);
    const timer = condition ? setTimeout(setLasted, ms, true) : undefined;
    return () => clearTimeout(timer);
  }, [condition, ms]);
  return condition && hasLasted;
}

/** Returns whether a command has long been unanswered. A node without a leader keeps its sockets open. */
function useStalled(): boolean {
  const [isStalled, setStalled] = useState(false);
  useEffect(() => {
    let oldest = { id: "", since: 0 };
    const timer = setInterval(() => {
      const id = getConnection().outbox.pending[0]?.id ?? "";
      if (id !== oldest.id) oldest = { id, since: performance.now() };
      setStalled(id !== "" && performance.now() - oldest.since >= STALL_MS);
    }, STALL_CHECK_MS);
    return () => clearInterval(timer);
  }, []);
  return isStalled;
}

/** Reports a lost or stalled connection without moving the page. A failover that is too quick to notice shows nothing. */
export function ConnectionBanner() {
  const { status, error } = useConnectionState();
  const isDown = useStalled() || status !== "connected";
  const isNoticeable = useLasting(isDown, status === "connecting" ? 3000 : 250);
  const isLong = useLasting(isDown, 6000);
  useNow(30_000);
  const fallback = fallbackSignInUrl();
  return (
    <div role="status" className={styles.region} data-connection={status}>
      {isNoticeable && error ? (
        <div className={styles.banner}>
          <WifiOff />
          {errorMessage(error)}
          <Button size="sm" onPress={reloadWhenReachable}>
            {t("agent.connection.reload")}
          </Button>
        </div>
      ) : isNoticeable ? (
        <div className={styles.banner}>
          <Spinner isDecorative />
          <span>
            <strong>
              {t(status === "connecting" ? "agent.connection.connecting" : "agent.connection.reconnecting")}
            </strong>{" "}
            {isLong && t("agent.connection.queued")}
          </span>
        </div>
      ) : (
        fallback &&
        status === "connected" && (
          <div className={styles.banner}>
            <WifiOff />
            {t("agent.connection.homeDown")}
            <LinkButton size="sm" href={fallback} target="_blank">
              {t("agent.connection.switch")}
            </LinkButton>
          </div>
        )
      )}
    </div>
  );
}
