import { Ban, ShieldCheck } from "lucide-react";
import { nextStep, useCanOnContacts, useDirectory } from "@/data";
import { t } from "@/i18n";
import { EmptyState, IconButton, PageHeader, usePageTitle } from "@/ui";
import { showError, withUndo } from "./actions";
import { ContactTable } from "./ContactTable";
import { contactName } from "./display";
import styles from "./Lists.module.css";
import { ListSwitch } from "./ListToolbar";
import { type Contact, setBlocked, useContacts } from "./queries";

function unblockButton(contact: Contact) {
  const name = contactName(contact);
  const unblock = () =>
    withUndo(t("directory.unblock.done", { name }), (isDone) => setBlocked(contact.customer, !isDone)).catch(showError);
  return <IconButton icon={ShieldCheck} size="sm" label={t("directory.unblock.one", { name })} onPress={unblock} />;
}

export function BlockedPage() {
  const query = useContacts({ blocked: true });
  const canUnblock = useCanOnContacts("blocklist:write");
  // `nextStep` names administrators from the directory.
  useDirectory();
  usePageTitle(t("contacts.blocked"));
  return (
    <div className={styles.page}>
      <PageHeader title={t("directory.title")} />
      <div className={styles.toolbar}>
        <ListSwitch />
        <span className={styles.count}>{t("contacts.blockDomain", { next: nextStep("blocklist:write") })}</span>
      </div>
      <ContactTable
        query={query}
        action={canUnblock ? unblockButton : undefined}
        empty={
          <EmptyState icon={Ban} title={t("directory.block.empty")} description={t("directory.block.emptyHint")} />
        }
      />
    </div>
  );
}
