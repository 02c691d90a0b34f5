import type { Conversation } from "@kaiwa/sdk";
import { useQuery } from "@tanstack/react-query";
import { api, unwrap, useNames } from "@/data";
import { t } from "@/i18n";
import { ErrorState, Section, Skeleton } from "@/ui";
import { explain } from "./explanation";
import styles from "./Panel.module.css";

/** The reasons for a wait depend on other agents and conversations, whose changes are not pushed. */
const WAITING_REFRESH_MS = 5000;

function Steps({ conversation }: { conversation: Conversation }) {
  const { conversation: id, phase, queue, agent } = conversation;
  const names = useNames();
  const { data, error, refetch } = useQuery({
    queryKey: ["explanation", id, phase, queue, agent],
    queryFn: () =>
      unwrap(api.GET("/v1/conversations/{conversation}/explanation", { params: { path: { conversation: id } } })),
    refetchInterval: phase === "waiting" && WAITING_REFRESH_MS,
  });
  if (!data)
    return error ? (
      <ErrorState compact title={t("explanation.routing.error")} error={error} onRetry={refetch} />
    ) : (
      <Skeleton height={48} />
    );
  return (
    <ol className={styles.steps}>
      {explain(conversation, data, names).map(({ text, details }) => (
        <li key={text}>
          {text}
          {details.map((detail) => (
            <p key={detail} className={styles.muted}>
              {detail}
            </p>
          ))}
        </li>
      ))}
    </ol>
  );
}

export function Routing({ conversation }: { conversation: Conversation }) {
  return (
    <Section title={t("explanation.routing.title")} collapsible defaultExpanded={false}>
      <Steps conversation={conversation} />
    </Section>
  );
}
