import { Mail, Plus } from "lucide-react";
import { ItemTable, Loaded, SettingsPage } from "@/forms";
import { t } from "@/i18n";
import { EmptyState, LinkButton } from "@/ui";
import { HealthBadge } from "./Health";
import { LIST_PATH, pathOf, useCanEdit, useMailboxes } from "./queries";

export function MailboxesPage() {
  const query = useMailboxes();
  const connect = useCanEdit() && (
    <LinkButton variant="primary" icon={Plus} href={`${LIST_PATH}/connect`}>
      {t("mailboxes.connect")}
    </LinkButton>
  );
  return (
    <SettingsPage actions={connect}>
      <Loaded query={query}>
        {(mailboxes) => (
          <ItemTable
            label={t("settings.page.email")}
            items={mailboxes}
            rowKey={({ name }) => name}
            href={({ name }) => pathOf(name)}
            empty={<EmptyState icon={Mail} title={t("mailboxes.empty")} description={t("mailboxes.about")} />}
            columns={[
              { label: t("schema.address"), cell: ({ settings }) => settings.address },
              { label: t("mailboxes.sender.name"), cell: ({ settings }) => settings.name, isSecondary: true },
              { label: t("mailboxes.status"), cell: (mailbox) => <HealthBadge mailbox={mailbox} />, isCompact: true },
            ]}
          />
        )}
      </Loaded>
    </SettingsPage>
  );
}
