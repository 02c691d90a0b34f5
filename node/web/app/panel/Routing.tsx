import type { Conversation } from "@kaiwa/sdk";
import { useQuery } from "@tanstack/react-query";
import { api, unwrap, useNames } from "@/data";
import { t } from "@/i18n";
import { ErrorState, Section, Skeleton } from "@/ui";
import { explain } from "./explanation";
import styles from "./Panel.module.css";
import { useExplanationUpdates } from "./useExplanationUpdates";

function Steps({ conversation }: { conversation: Conversation }) {
  const { conversation: id, phase, queue, agent } = conversation;
  const names = useNames();
  const { data, error, refetch } = useQuery({
    queryKey: ["explanation", id, phase, queue, agent],
    queryFn: () =>
      unwrap(api.GET("/v1/conversations/{conversation}/explanation", { params: { path: { conversation: id } } })),
    refetchOnWindowFocus: phase === "waiting",
  });
  useExplanationUpdates(id, phase === "waiting");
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
