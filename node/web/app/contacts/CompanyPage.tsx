import { useNavigate, useParams, useSearch } from "@tanstack/react-router";
import { AtSign, Download, Ellipsis, Pencil, Trash2, UserMinus, UserPlus, Users } from "lucide-react";
import { useState } from "react";
import { api, unwrap, useCan, useCanInAllQueues } from "@/data";
import { FormDialog } from "@/forms/FormDialog";
import { t } from "@/i18n";
import {
  Avatar,
  Banner,
  Button,
  ConfirmDialog,
  EmptyState,
  IconButton,
  Menu,
  MenuItem,
  MenuTrigger,
  Tab,
  TabList,
  TabPanel,
  Tabs,
  toast,
  useIsPhone,
} from "@/ui";
import { exportContacts, showError, withUndo } from "./actions";
import { CompanyDialog } from "./CompanyDialog";
import { ContactPicker } from "./ContactPicker";
import { ContactTable } from "./ContactTable";
import { contactName } from "./display";
import styles from "./Profile.module.css";
import { type Company, type Contact, resetContacts, updateContact, useCompany, useContacts } from "./queries";
import { RecordPage } from "./RecordPage";
import { Timeline } from "./Timeline";

export function CompanyPage() {
  const query = useCompany(useParams({ from: "/app/companies/$id" }).id);
  return (
    <RecordPage
      list="companies"
      query={query}
      title={({ name }) => name}
      actions={(company) => <Actions company={company} />}
    >
      {(company) => <Content key={company.company} company={company} />}
    </RecordPage>
  );
}

/** Moves a contact to a company. An empty ID also keeps their email domain from choosing one. */
function move(contact: Contact, company: string) {
  const message = t(company ? "directory.company.added" : "directory.company.removed", { name: contactName(contact) });
  const before = contact.fields.company_id ?? null;
  return withUndo(message, (isDone) =>
    updateContact(contact.customer, { fields: { company_id: isDone ? company : before } }),
  );
}

function Content({ company: { company, name, domains, notes } }: { company: Company }) {
  const { tab = "contacts" } = useSearch({ from: "/app/companies/$id" });
  const navigate = useNavigate();
  const members = useContacts({ company });
  const count = members.data?.pages[0]?.total;
  const canWrite = useCan("contacts:write");
  const removeButton = (contact: Contact) => (
    <IconButton
      icon={UserMinus}
      size="sm"
      label={t("directory.company.remove", { name: contactName(contact) })}
      onPress={() => move(contact, "").catch(showError)}
    />
  );
  return (
    <div className={styles.layout}>
      <div className={styles.sidebar}>
        <section aria-label={t("contacts.field.company")} className={styles.card}>
          <div className={styles.heading}>
            <Avatar name={name} kind="company" size="lg" />
            <div className={styles.grow}>
              <h2 className={styles.name}>{name}</h2>
              {count !== undefined && <p className={styles.muted}>{t("directory.count", { count })}</p>}
            </div>
          </div>
          <ul aria-label={t("directory.company.domains")} className={styles.facts}>
            {domains.map((domain) => (
              <li key={domain}>
                <AtSign size={14} className={styles.icon} />
                <span className={styles.value}>{domain}</span>
              </li>
            ))}
          </ul>
          {notes && <p className={styles.notes}>{notes}</p>}
        </section>
      </div>
      <Tabs
        className={styles.tabs}
        selectedKey={tab}
        onSelectionChange={(key) =>
          navigate({
            to: "/companies/$id",
            params: { id: company },
            search: { tab: key === "conversations" ? key : undefined },
            replace: true,
          })
        }
      >
        <TabList aria-label={name} className={styles.tabList}>
          <Tab id="contacts">{t("directory.title")}</Tab>
          <Tab id="conversations">{t("directory.conversations")}</Tab>
        </TabList>
        <TabPanel id="contacts" className={styles.tabs}>
          <ContactTable
            query={members}
            action={canWrite ? removeButton : undefined}
            empty={
              <EmptyState icon={Users} title={t("directory.empty")} description={t("directory.company.noMembers")} />
            }
          />
        </TabPanel>
        <TabPanel id="conversations" className={styles.content}>
          <Timeline of={{ company }} />
        </TabPanel>
      </Tabs>
    </div>
  );
}

function Actions({ company }: { company: Company }) {
  const navigate = useNavigate();
  const [dialog, setDialog] = useState<"edit" | "add" | "delete">();
  const close = () => setDialog(undefined);
  const canWrite = useCan("contacts:write");
  const canExport = useCan("data:export");
  const canDelete = useCanInAllQueues("data:erase");
  const isPhone = useIsPhone();
  const path = { company: company.company };
  async function remove() {
    await unwrap(api.DELETE("/v1/companies/{company}", { params: { path } }));
    await navigate({ to: "/companies", replace: true });
    resetContacts();
    toast.success(t("directory.company.deleted"));
  }
  return (
    <>
      {canWrite && (
        <>
          <Button icon={Pencil} aria-label={t("common.edit")} onPress={() => setDialog("edit")}>
            {!isPhone && t("common.edit")}
          </Button>
          <Button
            variant="primary"
            icon={UserPlus}
            aria-label={t("directory.company.add")}
            onPress={() => setDialog("add")}
          >
            {!isPhone && t("directory.company.add")}
          </Button>
        </>
      )}
      {(canExport || canDelete) && (
        <MenuTrigger>
          <IconButton icon={Ellipsis} label={t("directory.moreActions")} />
          <Menu placement="bottom end">
            {canExport && (
              <MenuItem icon={Download} onAction={() => exportContacts(path).catch(showError)}>
                {t("directory.company.export")}
              </MenuItem>
            )}
            {canDelete && (
              <MenuItem icon={Trash2} isDanger onAction={() => setDialog("delete")}>
                {t("directory.company.delete")}
              </MenuItem>
            )}
          </Menu>
        </MenuTrigger>
      )}
      {dialog === "edit" && <CompanyDialog company={company} onClose={close} />}
      {dialog === "add" && <AddMemberDialog company={company.company} onClose={close} />}
      <ConfirmDialog
        title={t("directory.company.deleteTitle", { name: company.name })}
        confirmLabel={t("common.delete")}
        isDanger
        isOpen={dialog === "delete"}
        onOpenChange={close}
        onConfirm={remove}
      >
        {t("directory.company.deleteDescription")}
      </ConfirmDialog>
    </>
  );
}

function AddMemberDialog({ company, onClose }: { company: string; onClose: () => void }) {
  const [contact, setContact] = useState<Contact>();
  return (
    <FormDialog
      title={t("directory.company.add")}
      submitLabel={t("common.add")}
      isDisabled={!contact}
      onSubmit={async () => contact && move(contact, company)}
      onClose={onClose}
    >
      <ContactPicker label={t("contacts.contact")} value={contact} onChange={setContact} autoFocus />
      {contact?.company && contact.company.company !== company && (
        <Banner tone="info">{t("directory.company.moves", { name: contact.company.name })}</Banner>
      )}
    </FormDialog>
  );
}
