import type { Schemas } from "@kaiwa/sdk";
import { useMutation } from "@tanstack/react-query";
import { CircleAlert, CircleCheck, Clock, TriangleAlert } from "lucide-react";
import { attempt } from "@/conversation/operations";
import { useDirectory } from "@/data";
import { serverText, t } from "@/i18n";
import { Badge, Banner, Button, formatDateTime, LinkButton } from "@/ui";
import styles from "./Mailboxes.module.css";
import { ensureQueue, type Mailbox, signIn, useCanEdit } from "./queries";

const DIRECTIONS = ["receiving", "sending"] as const;
type Failure = Schemas["MailboxError"] & { since_ms?: number };

/** A mailbox counts as working only once email has passed through it. */
export function HealthBadge({ mailbox: { health, warnings, sign_in_required, test } }: { mailbox: Mailbox }) {
  const failing = sign_in_required ? "signIn" : DIRECTIONS.find((direction) => health[direction]);
  if (failing)
    return (
      <Badge tone="danger" icon={CircleAlert}>
        {t(`mailboxes.state.${failing}`)}
      </Badge>
    );
  if (warnings.length)
    return (
      <Badge tone="warning" icon={TriangleAlert}>
        {t("mailboxes.state.warning")}
      </Badge>
    );
  if (!health.last_received_ms && !test?.received_ms) return <Badge icon={Clock}>{t("mailboxes.state.idle")}</Badge>;
  return (
    <Badge tone="success" icon={CircleCheck}>
      {t("mailboxes.state.working")}
    </Badge>
  );
}

/** What fails in each direction, how to fix it, and the server's description. */
export function Failures({ of }: { of: { receiving?: Failure | null; sending?: Failure | null } }) {
  return DIRECTIONS.map((direction) => {
    const failure = of[direction];
    return (
      failure && (
        <Banner key={direction} tone="danger" title={t(`mailboxes.failure.${direction}`)}>
          <p>{t(`mailboxes.error.${failure.code}`)}</p>
          <p className={styles.reason}>
            {failure.since_ms && `${t("mailboxes.failure.since", { time: formatDateTime(failure.since_ms) })} · `}
            {serverText(failure.reason)}
          </p>
        </Banner>
      )
    );
  });
}

interface ProblemsProps {
  mailbox: Mailbox;
  /** The result of the sign-in that the browser has returned from. */
  oauth?: string;
  /** The query string with which the next sign-in returns. */
  search: string;
}

/** Everything that keeps a mailbox's email from reaching an agent or a customer. */
export function Problems({ mailbox: { name, health, warnings, sign_in_required }, oauth, search }: ProblemsProps) {
  const canEdit = useCanEdit();
  const reconnect = useMutation({ mutationFn: () => attempt(() => signIn(name, search)) });
  const hasNoQueue = useDirectory().data?.queues.length === 0;
  const createQueue = useMutation({ mutationFn: () => attempt(ensureQueue) });
  const other = (failure?: Failure | null) =>
    sign_in_required && failure?.code === "sign_in_required" ? null : failure;
  const result = oauth === "denied" || oauth === "failed" ? t(`mailboxes.oauth.${oauth}`) : undefined;
  return (
    <>
      {sign_in_required ? (
        <Banner
          tone="danger"
          title={t("mailboxes.state.signIn")}
          action={
            canEdit && (
              <Button size="sm" isPending={reconnect.isPending} onPress={() => reconnect.mutate()}>
                {t("mailboxes.reconnect")}
              </Button>
            )
          }
        >
          {result ?? t("mailboxes.error.sign_in_required")}
        </Banner>
      ) : (
        result && <Banner tone="warning">{result}</Banner>
      )}
      <Failures of={{ receiving: other(health.receiving), sending: other(health.sending) }} />
      {hasNoQueue && (
        <Banner
          tone="danger"
          action={
            canEdit && (
              <Button size="sm" isPending={createQueue.isPending} onPress={() => createQueue.mutate()}>
                {t("mailboxes.noQueue.fix")}
              </Button>
            )
          }
        >
          {t("mailboxes.noQueue")}
        </Banner>
      )}
      {warnings.map(({ code, message }) =>
        code === "channel_without_agents" ? (
          !hasNoQueue && (
            <Banner
              key={message}
              tone="warning"
              action={
                <LinkButton size="sm" href="/settings/people">
                  {t("mailboxes.noAgents.fix")}
                </LinkButton>
              }
            >
              {t("mailboxes.noAgents")}
            </Banner>
          )
        ) : (
          <Banner key={message} tone="warning">
            {serverText(message)}
          </Banner>
        ),
      )}
    </>
  );
}
