import type { Schemas } from "@kaiwa/sdk";
import { useQuery } from "@tanstack/react-query";
import { Monitor, Smartphone } from "lucide-react";
import { api, unwrap } from "@/data";
import { deviceName } from "@/data/device";
import { t } from "@/i18n";
import { Badge, Button, Card, ErrorState, formatDateTime, SkeletonRows } from "@/ui";
import styles from "./AccountPage.module.css";
import { ACCOUNT_KEY, useSteps } from "./useSteps";

async function endSession(session: string): Promise<void> {
  const result = await api.DELETE("/v1/me/sessions/{session}", { params: { path: { session } } });
  // The session may have ended since the list was loaded.
  if (result.response.status !== 404) await unwrap(result);
}

function SessionRow({ id, current, method, created_at_ms, address, user_agent }: Schemas["SessionSummary"]) {
  const steps = useSteps();
  const device = deviceName(user_agent) || t("account.unknownDevice");
  const time = formatDateTime(created_at_ms);
  async function revoke() {
    await endSession(id);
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
  const steps = useSteps();
  async function endOthers() {
    // A device may have signed in since the list was loaded.
    const { sessions } = await unwrap(api.GET("/v1/me/sessions"));
    for (const { id, current } of sessions) if (!current) await endSession(id);
    steps.finish(t("account.othersEnded"));
  }
  return (
    <Card
      title={t("account.sessions")}
      description={t("account.sessionsHint")}
      action={
        data?.sessions.some(({ current }) => !current) && (
          <Button isPending={steps.isPending} onPress={() => steps.run(endOthers)}>
            {t("account.endOthers")}
          </Button>
        )
      }
    >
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
