import type { Schemas } from "@kaiwa/sdk";
import { useQuery } from "@tanstack/react-query";
import { Monitor, Smartphone } from "lucide-react";
import { api, unwrap } from "@/data";
import { t } from "@/i18n";
import { Badge, Button, Card, ErrorState, formatDateTime, SkeletonRows } from "@/ui";
import styles from "./AccountPage.module.css";
import { ACCOUNT_KEY, useSteps } from "./useSteps";

// A user agent string also names the browser's ancestors, so the first match counts.
const BROWSERS = { Edge: /Edg/, Firefox: /Firefox|FxiOS/, Chrome: /Chrome|CriOS/, Safari: /Safari/ };
const SYSTEMS = {
  Android: /Android/,
  iOS: /iPhone/,
  iPadOS: /iPad/,
  Windows: /Windows/,
  macOS: /Mac OS/,
  ChromeOS: /CrOS/,
  Linux: /Linux/,
};

function deviceName(userAgent: string): string {
  const names = [BROWSERS, SYSTEMS].flatMap(
    (patterns) => Object.entries(patterns).find(([, pattern]) => pattern.test(userAgent))?.[0] ?? [],
  );
  return names.join(", ") || t("account.unknownDevice");
}

function SessionRow({ id, current, method, created_at_ms, address, user_agent }: Schemas["SessionSummary"]) {
  const steps = useSteps();
  const device = deviceName(user_agent);
  const time = formatDateTime(created_at_ms);
  async function revoke() {
    const result = await api.DELETE("/v1/me/sessions/{session}", { params: { path: { session: id } } });
    // The session may have ended since the list was loaded.
    if (result.response.status !== 404) await unwrap(result);
    steps.finish(t("account.revoked"));
  }
  return (
    <li>
      {user_agent.includes("Mobile") ? <Smartphone size={18} /> : <Monitor size={18} />}
      <div>
        {device}
        <p className={styles.detail}>{[time, address, t(`account.method.${method}`)].join(" · ")}</p>
      </div>
      {current ? (
        <Badge tone="success">{t("account.thisDevice")}</Badge>
      ) : (
        <Button
          size="sm"
          aria-label={t("account.revokeSession", { device, time })}
          isPending={steps.isPending}
          onPress={() => steps.run(revoke)}
        >
          {t("account.revoke")}
        </Button>
      )}
    </li>
  );
}

export function SessionsCard() {
  const { data, error, isPending, refetch } = useQuery({
    queryKey: [ACCOUNT_KEY, "sessions"],
    queryFn: () => unwrap(api.GET("/v1/me/sessions")),
    staleTime: 0,
  });
  return (
    <Card title={t("account.sessions")} description={t("account.sessionsHint")}>
      {isPending && <SkeletonRows count={1} />}
      {error && <ErrorState compact error={error} onRetry={refetch} />}
      {data && (
        <ul className={styles.rows}>
          {data.sessions.map((session) => (
            <SessionRow key={session.id} {...session} />
          ))}
        </ul>
      )}
    </Card>
  );
}
