import type { Schemas } from "@kaiwa/sdk";
import { useQuery } from "@tanstack/react-query";
import { Monitor, Smartphone } from "lucide-react";
import { api, unwrap } from "@/data";
import { deviceName } from "@/data/device";
import { t } from "@/i18n";
import { Badge, Button, Card, ErrorState, formatDateTime, SkeletonRows } from "@/ui";
import styles from "./AccountPage.module.css";
import { ACCOUNT_KEY, useSteps } from "./useSteps";

function SessionRow({ id, current, method, created_at_ms, address, user_agent }: Schemas["SessionSummary"]) {
  const steps = useSteps();
  const device = deviceName(user_agent) || t("account.unknownDevice");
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
