import { WifiOff } from "lucide-react";
import { useEffect, useState } from "react";
import {
  errorMessage,
  fallbackSignInUrl,
  getConnection,
  useConnectionState,
  useInheritedRefusal,
  useOfflineStart,
} from "@/data";
import { t } from "@/i18n";
import { Button, formatDateTime, LinkButton, reloadWhenReachable, Spinner, toast, useNow } from "@/ui";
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

/**
 * Reports a lost or stalled connection. A failover that is too quick to notice shows nothing, and only a long outage moves
 * the page.
 */
export function ConnectionBanner() {
  const { status, error } = useConnectionState();
  const isDown = useStalled() || status !== "connected";
  const isNoticeable = useLasting(isDown, status === "connecting" ? 3000 : 250);
  const isLong = useLasting(isDown, 6000);
  useNow(30_000);
  const refusal = useInheritedRefusal().error;
  useEffect(() => {
    if (refusal) toast.error(t("agent.connection.refused"), { description: errorMessage(refusal) });
  }, [refusal]);
  const fallback = fallbackSignInUrl();
  const offline = useOfflineStart();
  const switchTo = (href: string) => (
    <LinkButton size="sm" href={href} target="_blank">
      {t("agent.connection.switch")}
    </LinkButton>
  );
  return (
    <div
      role="status"
      className={styles.region}
      data-connection={status}
      data-lasting={isLong || Boolean(offline) || undefined}
    >
      {isNoticeable && error ? (
        <div className={styles.banner}>
          <WifiOff />
          {errorMessage(error)}
          <Button size="sm" onPress={reloadWhenReachable}>
            {t("agent.connection.reload")}
          </Button>
        </div>
      ) : offline ? (
        <div className={styles.banner}>
          <WifiOff />
          <span>
            <strong>{t(offline.fallback ? "agent.connection.serverDown" : "agent.connection.offline")}</strong>{" "}
            {offline.copiedAt && t("agent.connection.copy", { time: formatDateTime(offline.copiedAt) })}{" "}
            <span className={styles.hint}>{t("agent.connection.queued")}</span>
          </span>
          {offline.fallback && switchTo(offline.fallback + location.pathname + location.search)}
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
            {switchTo(fallback)}
          </div>
        )
      )}
    </div>
  );
}
