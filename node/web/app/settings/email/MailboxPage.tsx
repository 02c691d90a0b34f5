import { useMutation } from "@tanstack/react-query";
import { useNavigate } from "@tanstack/react-router";
import { Ellipsis, SlidersHorizontal, Trash2 } from "lucide-react";
import { type ReactElement, useState } from "react";
import { errorMessage } from "@/data";
import { editPath, SettingsPage, usePageLocation, useResourceList } from "@/forms";
import { ResourceHistory } from "@/forms/ResourceActions";
import { t } from "@/i18n";
import {
  Banner,
  Button,
  Card,
  ConfirmDialog,
  ErrorState,
  IconButton,
  LinkButton,
  Menu,
  MenuItem,
  MenuTrigger,
  Properties,
  Property,
  RelativeTime,
  SkeletonRows,
  toast,
} from "@/ui";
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

function MailboxActions({ mailbox: { name, settings } }: { mailbox: Mailbox }) {
  const navigate = useNavigate();
  const [isConfirming, setConfirming] = useState(false);
  const canEdit = useCanEdit();
  const account = useResourceList("channel").data?.find((account) => account.name === name);
  const consequence = t("mailboxes.delete.consequence", { address: settings.address });
  return (
    <>
      {account && <ResourceHistory kind="channel" saved={account} />}
      <MenuTrigger>
        <IconButton icon={Ellipsis} label={t("settings.moreActions")} />
        <Menu placement="bottom end">
          <MenuItem icon={SlidersHorizontal} href={editPath("/settings/channels", name)}>
            {t("settings.advanced")}
          </MenuItem>
          {canEdit && (
            <MenuItem icon={Trash2} isDanger onAction={() => setConfirming(true)}>
              {t("common.delete")}
            </MenuItem>
          )}
        </Menu>
      </MenuTrigger>
      <ConfirmDialog
        isDanger
        title={t("mailboxes.delete")}
        confirmLabel={t("common.delete")}
        isOpen={isConfirming}
        onOpenChange={setConfirming}
        onConfirm={() =>
          deleteMailbox(name).then(() => navigate({ href: LIST_PATH, replace: true, ignoreBlocker: true }))
        }
      >
        {consequence}
      </ConfirmDialog>
    </>
  );
}

/** A mailbox's health and settings or, with `?setup=`, one of the last steps of its setup. */
export function MailboxPage({ name }: { name: string }): ReactElement {
  const query = usePageLocation().search;
  const setup = (["test", "dns"] as const).find((step) => step === query.get("setup"));
  const oauth = query.get("oauth") ?? undefined;
  const { data: mailbox, error, refetch } = useMailbox(name);
  const canEdit = useCanEdit();
  if (!mailbox) {
    return (
      <SettingsPage title={t("settings.page.email")} back={LIST_PATH}>
        {error ? <ErrorState error={error} onRetry={refetch} /> : <SkeletonRows count={4} />}
      </SettingsPage>
    );
  }
  const { health, test } = mailbox;
  const search = setup ? `?setup=${setup}` : "";
  const isFailing = mailbox.sign_in_required || health.receiving || health.sending || (test && !test.received_ms);
  const isTested = Boolean(test?.received_ms);
  return (
    <SettingsPage
      title={mailbox.settings.address}
      back={LIST_PATH}
      actions={!setup && <MailboxActions mailbox={mailbox} />}
    >
      {setup && <Steps current={setup} />}
      {error && <Banner tone="warning">{errorMessage(error)}</Banner>}
      <Problems mailbox={mailbox} oauth={oauth} search={search} />
      {!setup && <ConnectionCard mailbox={mailbox} search={search} />}
      {!setup && <SenderCard mailbox={mailbox} />}
      {setup !== "dns" && canEdit && <TestCard mailbox={mailbox} isPrimary={setup && !isTested} />}
      {setup === "test" && isFailing && <ConnectionCard mailbox={mailbox} search={search} />}
      {setup !== "test" && <DnsCard mailbox={mailbox} />}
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
