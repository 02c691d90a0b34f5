import { WifiOff } from "lucide-react";
import { useEffect, useState } from "react";
import { errorMessage, fallbackSignInUrl, useConnectionState } from "@/data";
import { t } from "@/i18n";
import { Button, LinkButton, reloadWhenReachable, Spinner, useNow } from "@/ui";
import styles from "./ConnectionBanner.module.css";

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

/** Reports a lost connection without moving the page. A failover that is too quick to notice shows nothing. */
export function ConnectionBanner() {
  const { status, error } = useConnectionState();
  const isNoticeable = useLasting(status !== "connected", status === "connecting" ? 3000 : 250);
  const isLong = useLasting(status !== "connected", 6000);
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
