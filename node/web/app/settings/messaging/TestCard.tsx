import type { Schemas } from "@kaiwa/sdk";
import { useMutation } from "@tanstack/react-query";
import { ExternalLink } from "lucide-react";
import { useMemo, useState } from "react";
import { webUrl } from "@/conversation/links";
import { Entries } from "@/conversation/transcript/Entries";
import { authorOf, buildRows, receiptOf } from "@/conversation/transcript/rows";
import { api, errorMessage, unwrap, useCan, useConversation, useTranscript } from "@/data";
import { Actions, Hint } from "@/forms";
import { t } from "@/i18n";
import { Banner, Button, Card, ErrorState, Form, LinkButton, SkeletonRows, Spinner, TextField } from "@/ui";
import styles from "./Messaging.module.css";
import { type Account, type Service, useTestMessage } from "./queries";

interface ExchangeProps {
  service: Service;
  message: Schemas["MessagingTestMessage"];
  onRestart: () => void;
}

/** The message that has arrived, and the replies to it with their delivery state. */
function Exchange({ service, message: { conversation: id, seq }, onRestart }: ExchangeProps) {
  const { data: conversation, error, refetch } = useConversation(id);
  const { entries } = useTranscript(id);
  const canReply = useCan("conversations:write");
  const [text, setText] = useState(() => t("messaging.test.defaultReply"));
  const reply = useMutation({
    mutationFn: () =>
      unwrap(
        api.POST("/v1/conversations/{conversation}/messages", {
          params: { path: { conversation: id } },
          body: { body: { text: text.trim() } },
        }),
      ),
  });
  const rows = useMemo(
    () => buildRows(entries).filter(({ entry }) => entry.seq >= seq && authorOf(entry)),
    [entries, seq],
  );
  if (!conversation) return error ? <ErrorState compact error={error} onRetry={refetch} /> : <SkeletonRows count={2} />;
  const sent = rows.find(({ entry }) => entry.seq === reply.data?.seq);
  const hasPassed = sent && (receiptOf(sent, conversation.read, true) ?? "queued") !== "queued";
  return (
    <>
      <Banner tone="success" title={t(hasPassed ? "messaging.test.passed" : "messaging.test.received")}>
        {hasPassed ? t("messaging.test.passed.hint", { service: service.title }) : t("messaging.test.received.hint")}
      </Banner>
      <div className={styles.exchange}>
        <Entries conversation={conversation} rows={rows} />
      </div>
      {canReply && (!reply.isSuccess || sent?.failures) && (
        <Form className={styles.reply} onSubmit={() => reply.isPending || reply.mutate()}>
          <TextField isRequired label={t("messaging.test.reply")} value={text} onChange={setText} />
          <Button type="submit" variant="primary" isPending={reply.isPending}>
            {t("messaging.test.send")}
          </Button>
        </Form>
      )}
      {reply.error && <Banner tone="danger">{errorMessage(reply.error)}</Banner>}
      <Actions>
        <LinkButton size="sm" href={`/conversations/${conversation.number}`}>
          {t("messaging.test.open")}
        </LinkButton>
        <Button size="sm" variant="ghost" onPress={onRestart}>
          {t("messaging.test.again")}
        </Button>
      </Actions>
    </>
  );
}

function Test({ service, account: { name, profile } }: { service: Service; account: Account }) {
  const [attempt, setAttempt] = useState(0);
  const { data, error, refetch } = useTestMessage(name, attempt);
  const chatUrl = webUrl(profile?.chat_url);
  if (!data) return error ? <ErrorState compact error={error} onRetry={refetch} /> : <SkeletonRows count={1} />;
  if (data.message)
    return <Exchange service={service} message={data.message} onRestart={() => setAttempt(attempt + 1)} />;
  return (
    <>
      {chatUrl && (
        <Actions>
          <LinkButton href={chatUrl} target="_blank" rel="noreferrer" iconEnd={ExternalLink}>
            {t("messaging.test.chat", { service: service.title })}
          </LinkButton>
        </Actions>
      )}
      <p role="status" className={styles.waiting}>
        <Spinner isDecorative />
        {t("messaging.test.waiting")}
      </p>
      {error && <Banner tone="warning">{errorMessage(error)}</Banner>}
      {!service.capabilities.uses_connection && <Hint>{t("messaging.test.nothing")}</Hint>}
    </>
  );
}

/** Waits for a message that the administrator sends from their own device, and replies to it. */
export function TestCard({ service, account, isSetup }: { service: Service; account: Account; isSetup?: boolean }) {
  const [isRunning, setRunning] = useState(isSetup);
  const canRead = useCan("conversations:read");
  const { handle, name } = account.profile ?? {};
  return (
    <Card
      title={t("messaging.step.test")}
      description={t("messaging.test.hint", { account: handle || name || account.name })}
      action={canRead && !isRunning && <Button onPress={() => setRunning(true)}>{t("messaging.test.start")}</Button>}
    >
      {!canRead ? (
        <Hint>{t("messaging.test.forbidden")}</Hint>
      ) : (
        isRunning && <Test service={service} account={account} />
      )}
    </Card>
  );
}
