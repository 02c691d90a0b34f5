import { useMutation } from "@tanstack/react-query";
import { useNavigate } from "@tanstack/react-router";
import { Ellipsis, Pause, Pencil, Play, RefreshCw, SlidersHorizontal, Trash2 } from "lucide-react";
import { useState } from "react";
import { describeTemplate, TemplateStatus } from "@/composer/templates/labels";
import { useTemplates } from "@/composer/templates/queries";
import { displayName, errorMessage, useDirectory } from "@/data";
import {
  Actions,
  changeResources,
  Excerpt,
  editPath,
  ItemTable,
  RenameDialog,
  SettingsPage,
  useAction,
  useCanWrite,
  usePageLocation,
  useResourceList,
} from "@/forms";
import { ResourceHistory } from "@/forms/ResourceActions";
import { serverSentence, t } from "@/i18n";
import {
  Banner,
  Button,
  Card,
  ChannelIcon,
  ConfirmDialog,
  ErrorState,
  IconButton,
  Identifier,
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
import { DeliveryCard } from "../delivery/Delivery";
import styles from "../email/Mailboxes.module.css";
import { CredentialsForm } from "./CredentialsForm";
import { HealthBadge, Problems } from "./Health";
import { LimitsCard } from "./LimitsCard";
import { Steps } from "./parts";
import {
  type Account,
  accountPath,
  checkAccount,
  deleteAccount,
  LIST_PATH,
  type Service,
  updateAccount,
  useAccount,
  useServices,
} from "./queries";
import { TestCard } from "./TestCard";
import { WebhookCard } from "./WebhookCard";

function ConnectionCard({ service, account }: { service: Service; account: Account }) {
  const { name, profile, health } = account;
  const canEdit = useCanWrite("channel");
  const [isEditing, setEditing] = useState(false);
  const check = useMutation({
    mutationFn: () => checkAccount(name),
    onSuccess: ({ error }) => error || toast.success(t("mailboxes.check.passed")),
    onError: (error) => toast.error(errorMessage(error)),
  });
  async function save(values: Record<string, string>) {
    await updateAccount(account, values);
    check.reset();
    setEditing(false);
    toast.success(t("common.saved"));
  }
  const time = (at?: number | null) => (at ? <RelativeTime at={at} /> : t("mailboxes.never"));
  return (
    <Card title={t("mailboxes.step.connection")} action={<HealthBadge account={account} />}>
      {isEditing ? (
        <CredentialsForm service={service} saved={account} onSave={save}>
          <Button onPress={() => setEditing(false)}>{t("common.cancel")}</Button>
        </CredentialsForm>
      ) : (
        <>
          <Properties className={styles.facts}>
            <Property label={t("messaging.service")}>
              <Actions>
                <ChannelIcon channel={service.channel} />
                {service.title}
              </Actions>
            </Property>
            {profile?.handle && (
              <Property label={t("messaging.account")}>
                <Identifier>{profile.handle}</Identifier>
              </Property>
            )}
            {health.connected != null && (
              <Property label={t("messaging.connected")}>{t(health.connected ? "common.yes" : "common.no")}</Property>
            )}
            <Property label={t("mailboxes.lastReceived")}>{time(health.last_received_ms)}</Property>
            <Property label={t("mailboxes.lastSent")}>{time(health.last_sent_ms)}</Property>
          </Properties>
          {check.data?.error && (
            <Banner tone="danger" title={t("messaging.checkFailed", { service: service.title })}>
              <p>{serverSentence(check.data.error.detail)}</p>
            </Banner>
          )}
          {canEdit && (
            <Actions>
              <Button onPress={() => setEditing(true)}>{t("messaging.edit")}</Button>
              <Button isPending={check.isPending} onPress={() => check.mutate()}>
                {t("mailboxes.check")}
              </Button>
            </Actions>
          )}
        </>
      )}
    </Card>
  );
}

function TemplatesCard({ name }: { name: string }) {
  const { list, isLoading, isSupported, error, refetch, sync } = useTemplates(name);
  // The user may not have the permission to read templates.
  if (!isSupported && !isLoading && !error) return null;
  const onSuccess = () => toast.success(t("messaging.templates.synced"));
  return (
    <Card
      title={t("templates.list")}
      description={t("messaging.templates.hint")}
      action={
        <Button icon={RefreshCw} isPending={sync.isPending} onPress={() => sync.mutate(undefined, { onSuccess })}>
          {t("templates.sync")}
        </Button>
      }
    >
      {isLoading ? (
        <SkeletonRows count={2} />
      ) : error ? (
        <ErrorState compact error={error} onRetry={refetch} />
      ) : (
        <ItemTable
          label={t("templates.list")}
          items={list}
          rowKey={({ name, language }) => `${name} ${language}`}
          searchText={({ name, body }) => `${name} ${body}`}
          empty={t("templates.empty.hint")}
          columns={[
            {
              label: t("common.name"),
              cell: (template) => (
                <>
                  {template.name}
                  <Excerpt>{describeTemplate(template)}</Excerpt>
                </>
              ),
            },
            { label: t("messaging.templates.text"), cell: ({ body }) => <Excerpt>{body}</Excerpt>, isSecondary: true },
            {
              label: t("resources.status"),
              cell: (template) => <TemplateStatus template={template} />,
              isCompact: true,
            },
          ]}
        />
      )}
    </Card>
  );
}

function AccountActions({ account: { name, paused } }: { account: Account }) {
  const navigate = useNavigate();
  const [isRenaming, setRenaming] = useState(false);
  const [isConfirming, setConfirming] = useState(false);
  const canEdit = useCanWrite("channel");
  const accounts = useResourceList("channel").data;
  const saved = accounts?.find((item) => item.name === name);
  const [, run] = useAction();
  function togglePause() {
    if (!saved) return;
    const resource = { ...saved.resource, paused: !paused };
    void run(() => changeResources([{ kind: "channel", name, resource, expected_version: saved.version }]));
  }
  return (
    <>
      {saved && <ResourceHistory kind="channel" saved={saved} />}
      <MenuTrigger>
        <IconButton icon={Ellipsis} label={t("settings.moreActions")} />
        <Menu placement="bottom end">
          {canEdit && saved && (
            <MenuItem icon={paused ? Play : Pause} onAction={togglePause}>
              {t(paused ? "messaging.resume" : "messaging.pause")}
            </MenuItem>
          )}
          {canEdit && (
            <MenuItem icon={Pencil} onAction={() => setRenaming(true)}>
              {t("settings.rename")}
            </MenuItem>
          )}
          <MenuItem icon={SlidersHorizontal} href={editPath(LIST_PATH, name)}>
            {t("settings.advanced")}
          </MenuItem>
          {canEdit && (
            <MenuItem icon={Trash2} isDanger onAction={() => setConfirming(true)}>
              {t("common.delete")}
            </MenuItem>
          )}
        </Menu>
      </MenuTrigger>
      {isRenaming && (
        <RenameDialog
          kind="channel"
          name={name}
          value={displayName("channel", name)}
          others={accounts}
          onClose={() => setRenaming(false)}
        />
      )}
      <ConfirmDialog
        isDanger
        title={t("messaging.delete")}
        confirmLabel={t("common.delete")}
        isOpen={isConfirming}
        onOpenChange={setConfirming}
        onConfirm={() => deleteAccount(name).then(() => navigate({ href: LIST_PATH, replace: true }))}
      >
        {t("resources.channel.delete")}
      </ConfirmDialog>
    </>
  );
}

/** An account's health and settings or, with `?setup=`, one of the last steps of its setup. */
export function AccountPage({ name }: { name: string }) {
  const { search } = usePageLocation();
  const setup = (["webhook", "test"] as const).find((step) => step === search.get("setup"));
  const { data: account, error, refetch } = useAccount(name);
  const chosenName = useDirectory().data?.display_names?.channel?.[name];
  const services = useServices();
  const service = services.data?.find(({ id }) => id === account?.service);
  if (!account || !service) {
    const failure = error ?? services.error;
    const retry = () => Promise.all([refetch(), services.refetch()]);
    return (
      <SettingsPage title={displayName("channel", name)} back={LIST_PATH}>
        {failure ? <ErrorState error={failure} onRetry={retry} /> : <SkeletonRows count={4} />}
      </SettingsPage>
    );
  }
  const { webhook_url: url, profile } = account;
  const path = accountPath(name);
  return (
    <SettingsPage
      title={
        setup
          ? t("messaging.connect", { service: service.title })
          : chosenName || profile?.name || displayName("channel", name)
      }
      back={LIST_PATH}
      actions={!setup && <AccountActions account={account} />}
    >
      {setup && <Steps service={service} current={setup} />}
      {error && <Banner tone="warning">{errorMessage(error)}</Banner>}
      {setup === "webhook" && profile && (
        <Banner tone="success">
          {t("messaging.verified", { account: [profile.name, profile.handle].filter(Boolean).join(" · ") })}
        </Banner>
      )}
      <Problems account={account} />
      {!setup && <ConnectionCard service={service} account={account} />}
      {setup !== "test" && url && <WebhookCard {...{ service, account, url }} isSetup={Boolean(setup)} />}
      {!setup && ["sms", "whatsapp"].includes(service.channel) && <LimitsCard key={name} name={name} />}
      {!setup && service.capabilities.templates && <TemplatesCard name={name} />}
      {setup !== "webhook" && <TestCard key={setup} service={service} account={account} isSetup={Boolean(setup)} />}
      {!setup && <DeliveryCard source="channels" name={name} />}
      {setup === "webhook" && (
        <div className={styles.buttons}>
          <LinkButton variant="primary" href={`${path}?setup=test`}>
            {t("common.next")}
          </LinkButton>
        </div>
      )}
      {setup === "test" && (
        <div className={styles.buttons}>
          {url && <LinkButton href={`${path}?setup=webhook`}>{t("common.back")}</LinkButton>}
          <LinkButton variant={account.health.last_sent_ms ? "primary" : "secondary"} href={path}>
            {t("common.done")}
          </LinkButton>
        </div>
      )}
    </SettingsPage>
  );
}
