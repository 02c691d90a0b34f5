import { useQuery } from "@tanstack/react-query";
import { useState } from "react";
import { Link } from "react-aria-components";
import { PersonalResponsesCard } from "@/composer/canned/lazy";
import { SignatureDialog } from "@/composer/email/lazy";
import { api, unwrap, useAdministrators, useCan, useSession } from "@/data";
import { t } from "@/i18n";
import { Isolated } from "@/navigation/Isolated";
import { usePreferences } from "@/navigation/preferences";
import { PublicProfileCard } from "@/settings/people/PublicProfileCard";
import {
  Avatar,
  Banner,
  Button,
  Card,
  ErrorState,
  LinkButton,
  PageHeader,
  SkeletonRows,
  Switch,
  usePageTitle,
} from "@/ui";
import styles from "./AccountPage.module.css";
import { PasskeysCard } from "./PasskeysCard";
import { PasswordCard } from "./PasswordCard";
import { SessionsCard } from "./SessionsCard";
import { SingleSignOnCard } from "./SingleSignOnCard";
import { TwoFactorCard } from "./TwoFactorCard";
import { ACCOUNT_KEY } from "./useSteps";

function Security() {
  const {
    data: account,
    error,
    refetch,
  } = useQuery({ queryKey: [ACCOUNT_KEY], queryFn: () => unwrap(api.GET("/v1/me/account")), staleTime: 0 });
  if (!account) return error ? <ErrorState error={error} onRetry={refetch} /> : <SkeletonRows count={4} />;
  return (
    <>
      {account.has_password && (
        <>
          <PasswordCard />
          <TwoFactorCard account={account} />
          <PasskeysCard account={account} />
        </>
      )}
      {(account.sso || account.sso_available) && <SingleSignOnCard account={account} />}
      <SessionsCard />
    </>
  );
}

export function AccountPage() {
  const { name, email, isEmbedded, agent } = useSession();
  const meetsCustomers = useCan("conversations:handle");
  const canRename = useCan("members:write");
  const names = useAdministrators();
  const opensNext = usePreferences((preferences) => preferences.opensNext);
  const [isSigning, setSigning] = useState(false);
  usePageTitle(t("account.title"));
  return (
    <>
      <PageHeader title={t("account.title")} />
      <div className={styles.page}>
        <div className={styles.profile}>
          <Avatar name={name} size="xl" />
          <div>
            <strong>{name}</strong>
            <p>{email}</p>
            <p className={styles.detail}>
              {canRename ? (
                <Link href={`/settings/people/${agent}`}>{t("account.rename")}</Link>
              ) : (
                t("account.askToRename", { names })
              )}
            </p>
          </div>
        </div>
        {meetsCustomers && <PublicProfileCard agent={agent} isOwn />}
        {meetsCustomers && (
          <Card
            title={t("agent.signature.title")}
            description={t("agent.signature.hint")}
            action={<Button onPress={() => setSigning(true)}>{t("agent.signature.edit")}</Button>}
          />
        )}
        {isSigning && (
          <Isolated onError={() => setSigning(false)}>
            <SignatureDialog onClose={() => setSigning(false)} />
          </Isolated>
        )}
        <Isolated>{meetsCustomers && <PersonalResponsesCard />}</Isolated>
        <Card
          title={t("agent.notice.title")}
          description={t("account.notify.hint")}
          action={<LinkButton href="/account/notifications">{t("account.notify.change")}</LinkButton>}
        />
        <Card title={t("inbox.title")}>
          <Switch
            isSelected={opensNext}
            onChange={(isOn) => usePreferences.setState({ opensNext: isOn })}
            description={t("inbox.opensNext.hint")}
          >
            {t("inbox.opensNext.label")}
          </Switch>
        </Card>
        <Card
          title={t("account.display")}
          description={t("account.displayHint", { zone: new Intl.DateTimeFormat().resolvedOptions().timeZone })}
        />
        {isEmbedded ? <Banner tone="neutral">{t("account.embedded")}</Banner> : <Security />}
      </div>
    </>
  );
}
