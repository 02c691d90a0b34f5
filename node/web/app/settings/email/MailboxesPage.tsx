import { ChevronRight, Mail, Plus } from "lucide-react";
import { Link } from "react-aria-components";
import { t } from "@/i18n";
import { EmptyState, ErrorState, LinkButton, SkeletonRows } from "@/ui";
import { SettingsPage } from "../SettingsLayout";
import { HealthBadge } from "./Health";
import styles from "./Mailboxes.module.css";
import { LIST_PATH, pathOf, useCanEdit, useMailboxes } from "./queries";

export function MailboxesPage() {
  const { data: mailboxes, error, refetch } = useMailboxes();
  const connect = useCanEdit() && (
    <LinkButton variant="primary" icon={Plus} href={`${LIST_PATH}/connect`}>
      {t("mailboxes.connect")}
    </LinkButton>
  );
  return (
    <SettingsPage title={t("shell.settings.email")} actions={Boolean(mailboxes?.length) && connect}>
      {error ? <ErrorState error={error} onRetry={refetch} /> : !mailboxes && <SkeletonRows count={2} />}
      {mailboxes?.length === 0 && (
        <EmptyState icon={Mail} title={t("mailboxes.empty")} description={t("mailboxes.about")} action={connect} />
      )}
      {mailboxes && mailboxes.length > 0 && (
        <>
          <p className={styles.muted}>{t("mailboxes.about")}</p>
          <ul className={styles.list}>
            {mailboxes.map((mailbox) => (
              <li key={mailbox.name}>
                <Link href={pathOf(mailbox.name)}>
                  <Mail />
                  <div>
                    <strong>{mailbox.settings.address}</strong>
                    <p className={styles.muted}>{mailbox.settings.name}</p>
                  </div>
                  <HealthBadge mailbox={mailbox} />
                  <ChevronRight />
                </Link>
              </li>
            ))}
          </ul>
        </>
      )}
    </SettingsPage>
  );
}
