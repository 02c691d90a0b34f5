import { useMutation } from "@tanstack/react-query";
import { useNavigate, useParams, useSearch } from "@tanstack/react-router";
import { type ReactElement, useState } from "react";
import { errorMessage } from "@/data";
import { t } from "@/i18n";
import {
  Banner,
  Button,
  Card,
  ConfirmDialog,
  ErrorState,
  LinkButton,
  Properties,
  Property,
  RelativeTime,
  SkeletonRows,
  toast,
} from "@/ui";
import { SettingsPage } from "../SettingsLayout";
import { ConnectionForm } from "./ConnectionForm";
import { DnsCard } from "./DnsCard";
import { Failures, HealthBadge, Problems } from "./Health";
import styles from "./Mailboxes.module.css";
import {
  checkMailbox,
  deleteMailbox,
  LIST_PATH,
  type Mailbox,
  pathOf,
  type Settings,
  signIn,
  useCanEdit,
  useMailbox,
} from "./queries";
import { SenderCard } from "./SenderCard";
import { parseServer } from "./ServerFields";
import { Steps } from "./Steps";
import { TestCard } from "./TestCard";

const ROUTE = "/app/settings/email/mailboxes/$name";

function ConnectionCard({ mailbox, search }: { mailbox: Mailbox; search: string }) {
  const { name, settings, health } = mailbox;
  const canEdit = useCanEdit();
  const [isEditing, setEditing] = useState(false);
  const check = useMutation({
    mutationFn: () => checkMailbox(name),
    onSuccess: ({ receiving, sending }) => receiving || sending || toast.success(t("mailboxes.check.passed")),
    onError: (error) => toast.error(errorMessage(error)),
  });
  async function onSaved({ oauth }: Settings) {
    if (oauth) return signIn(name, search);
    check.reset();
    setEditing(false);
    toast.success(t("common.saved"));
  }
  const time = (at?: number | null) => (at ? <RelativeTime at={at} /> : t("mailboxes.never"));
  return (
    <Card title={t("mailboxes.step.connection")} action={<HealthBadge mailbox={mailbox} />}>
      {isEditing ? (
        <ConnectionForm name={name} initial={settings} saved={mailbox} onSaved={onSaved}>
          <Button onPress={() => setEditing(false)}>{t("common.cancel")}</Button>
        </ConnectionForm>
      ) : (
        <>
          <Properties className={styles.facts}>
            <Property label={t("mailboxes.incoming")}>
              {settings.imap ? parseServer(settings.imap).host : t("mailboxes.provider.lmtp")}
            </Property>
            <Property label={t("mailboxes.outgoing")}>{parseServer(settings.smtp).host}</Property>
            <Property label={t("mailboxes.lastReceived")}>{time(health.last_received_ms)}</Property>
            <Property label={t("mailboxes.lastSent")}>{time(health.last_sent_ms)}</Property>
          </Properties>
          {check.data && <Failures of={check.data} />}
          {canEdit && (
            <div className={styles.actions}>
              <Button onPress={() => setEditing(true)}>{t("mailboxes.edit")}</Button>
              <Button isPending={check.isPending} onPress={() => check.mutate()}>
                {t("mailboxes.check")}
              </Button>
            </div>
          )}
        </>
      )}
    </Card>
  );
}

function DeleteCard({ mailbox: { name, settings } }: { mailbox: Mailbox }) {
  const navigate = useNavigate();
  const [isConfirming, setConfirming] = useState(false);
  const consequence = t("mailboxes.delete.consequence", { address: settings.address });
  return (
    <Card
      title={t("mailboxes.delete")}
      description={consequence}
      action={<Button onPress={() => setConfirming(true)}>{t("common.delete")}</Button>}
    >
      <ConfirmDialog
        isDanger
        title={t("mailboxes.delete")}
        confirmLabel={t("common.delete")}
        isOpen={isConfirming}
        onOpenChange={setConfirming}
        onConfirm={() => deleteMailbox(name).then(() => navigate({ href: LIST_PATH, replace: true }))}
      >
        {consequence}
      </ConfirmDialog>
    </Card>
  );
}

/** A mailbox's health and settings or, with `?setup=`, one of the last steps of its setup. */
export function MailboxPage(): ReactElement {
  const { name } = useParams({ from: ROUTE });
  const { setup, oauth } = useSearch({ from: ROUTE });
  const { data: mailbox, error, refetch } = useMailbox(name);
  const canEdit = useCanEdit();
  if (!mailbox) {
    return (
      <SettingsPage title={t("shell.settings.email")} back={LIST_PATH}>
        {error ? <ErrorState error={error} onRetry={refetch} /> : <SkeletonRows count={4} />}
      </SettingsPage>
    );
  }
  const { health, test } = mailbox;
  const search = setup ? `?setup=${setup}` : "";
  const isFailing = mailbox.sign_in_required || health.receiving || health.sending || (test && !test.received_ms);
  const isTested = Boolean(test?.received_ms);
  return (
    <SettingsPage title={mailbox.settings.address} back={LIST_PATH}>
      {setup && <Steps current={setup} />}
      {error && <Banner tone="warning">{errorMessage(error)}</Banner>}
      <Problems mailbox={mailbox} oauth={oauth} search={search} />
      {!setup && <ConnectionCard mailbox={mailbox} search={search} />}
      {!setup && <SenderCard mailbox={mailbox} />}
      {setup !== "dns" && canEdit && <TestCard mailbox={mailbox} isPrimary={setup && !isTested} />}
      {setup === "test" && isFailing && <ConnectionCard mailbox={mailbox} search={search} />}
      {setup !== "test" && <DnsCard mailbox={mailbox} />}
      {!setup && canEdit && <DeleteCard mailbox={mailbox} />}
      {setup && (
        <div className={styles.buttons}>
          {setup === "test" ? (
            <LinkButton variant={isTested ? "primary" : "secondary"} href={`${pathOf(name)}?setup=dns`}>
              {t(isTested ? "common.next" : "mailboxes.test.skip")}
            </LinkButton>
          ) : (
            <LinkButton variant="primary" href={pathOf(name)}>
              {t("common.done")}
            </LinkButton>
          )}
        </div>
      )}
    </SettingsPage>
  );
}
