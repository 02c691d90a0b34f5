import { useMutation } from "@tanstack/react-query";
import { CircleCheck } from "lucide-react";
import { useState } from "react";
import { errorMessage, serverNow } from "@/data";
import { t } from "@/i18n";
import { Banner, Button, Card, Form, RelativeTime, Spinner, TextField, useNow } from "@/ui";
import { Failures } from "./Health";
import styles from "./Mailboxes.module.css";
import { type Mailbox, sendTest, TEST_PATIENCE_MS } from "./queries";

function Result({ mailbox: { test, settings } }: { mailbox: Mailbox }) {
  useNow(5000);
  if (!test) return null;
  if (test.error) return <Failures of={{ sending: test.error }} />;
  return (
    <div role="status" className={styles.results}>
      <p>
        <CircleCheck />
        {t("mailboxes.test.sent")}
        <RelativeTime at={test.started_ms} />
      </p>
      {test.received_ms ? (
        <p>
          <CircleCheck />
          {t("mailboxes.test.received")}
          <RelativeTime at={test.received_ms} />
        </p>
      ) : serverNow() - test.started_ms < TEST_PATIENCE_MS ? (
        <p>
          <Spinner isDecorative />
          {t("mailboxes.test.waiting")}
        </p>
      ) : (
        <Banner tone="warning">
          {t(settings.imap ? "mailboxes.test.lostImap" : "mailboxes.test.lostLmtp")}{" "}
          {settings.plus_addressing !== "off" && t("mailboxes.test.lostPlus")}
        </Banner>
      )}
    </div>
  );
}

/** Sends an email from a mailbox to itself, and shows how far it got. */
export function TestCard({ mailbox, isPrimary }: { mailbox: Mailbox; isPrimary?: boolean }) {
  const [copyTo, setCopyTo] = useState("");
  const send = useMutation({ mutationFn: () => sendTest(mailbox.name, copyTo.trim() || undefined) });
  return (
    <Card
      title={t("mailboxes.test.title")}
      description={t("mailboxes.test.description", { address: mailbox.settings.address })}
    >
      <Form onSubmit={() => send.isPending || send.mutate()}>
        <TextField
          type="email"
          label={t("mailboxes.test.copy")}
          description={t("mailboxes.test.copyHint")}
          value={copyTo}
          onChange={setCopyTo}
        />
        <div>
          <Button type="submit" variant={isPrimary ? "primary" : "secondary"} isPending={send.isPending}>
            {t("mailboxes.test.send")}
          </Button>
        </div>
      </Form>
      {send.error ? (
        <Banner tone="danger">{errorMessage(send.error)}</Banner>
      ) : (
        !send.isPending && <Result mailbox={mailbox} />
      )}
    </Card>
  );
}
