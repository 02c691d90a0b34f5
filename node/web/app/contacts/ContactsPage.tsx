import { useNavigate, useSearch } from "@tanstack/react-router";
import { Download, Ellipsis, Plus, SearchX, Upload, Users } from "lucide-react";
import { useState } from "react";
import { useAdministrators, useCan, useCanInAllQueues } from "@/data";
import { t } from "@/i18n";
import { useCommands } from "@/navigation/commands";
import {
  Button,
  EmptyState,
  IconButton,
  Menu,
  MenuItem,
  MenuTrigger,
  PageHeader,
  useIsPhone,
  usePageTitle,
} from "@/ui";
import { exportContacts, showError } from "./actions";
import { BulkBar } from "./BulkBar";
import { ContactDialog } from "./ContactDialog";
import { ContactTable } from "./ContactTable";
import { ImportDialog } from "./import/ImportDialog";
import { ListFilters } from "./ListFilters";
import styles from "./Lists.module.css";
import { ListToolbar } from "./ListToolbar";
import { prefixQuery, useContacts } from "./queries";

export function ContactsPage() {
  const { q: text = "", tag, company, field } = useSearch({ from: "/app/contacts" });
  const filter = { tag, company, field };
  const isFiltered = Boolean(tag || company || field);
  const navigate = useNavigate();
  const query = useContacts({ text, ...filter });
  const [ids, setIds] = useState<ReadonlySet<string>>(new Set());
  // An action never reaches a contact that the search or the filter hides.
  const selected =
    query.data?.pages.flatMap((page) => page.customers).filter(({ customer }) => ids.has(customer)) ?? [];
  const [dialog, setDialog] = useState<"new" | "import">();
  const close = () => setDialog(undefined);
  const canWrite = useCan("contacts:write");
  const canExport = useCan("data:export");
  const handles = useCan("conversations:handle");
  const readsAll = useCan("conversations:read");
  // A person who only handles conversations is limited to their own queues, even without a team.
  const seesAll = useCanInAllQueues("contacts:read") && (readsAll || !handles);
  const canImport = useCan("contacts:merge") && canWrite && seesAll;
  const names = useAdministrators();
  const isPhone = useIsPhone();
  const count = query.data?.pages[0]?.total;

  const group = t("directory.title");
  const actions = [
    canImport && {
      id: "directory.import",
      group,
      label: t("directory.import"),
      icon: Upload,
      run: () => setDialog("import"),
    },
    canExport && {
      id: "directory.export",
      group,
      label: t(text || isFiltered ? "directory.export.results" : "directory.export"),
      icon: Download,
      run: () => exportContacts({ text: prefixQuery(text), ...filter }).catch(showError),
    },
  ].filter((action) => action !== false);
  useCommands(actions);
  useCommands(
    [{ id: "contacts.new", group, label: t("contacts.new"), icon: Plus, shortcut: "n", run: () => setDialog("new") }],
    canWrite,
  );
  usePageTitle(group);

  const empty =
    text || isFiltered ? (
      <EmptyState
        icon={SearchX}
        title={isFiltered ? t("directory.filter.empty") : t("directory.noMatches", { text })}
        description={t(
          !seesAll ? "directory.scopeHint" : isFiltered ? "directory.filter.hint" : "directory.noMatchesHint",
        )}
      />
    ) : (
      <EmptyState
        icon={Users}
        title={t("directory.empty")}
        description={t(seesAll ? "directory.emptyHint" : "directory.scopeHint")}
        action={
          canImport && (
            <Button icon={Upload} onPress={() => setDialog("import")}>
              {t("contactImport.title")}
            </Button>
          )
        }
      />
    );
  return (
    <div className={styles.page}>
      <PageHeader title={group}>
        {canWrite && actions.length === 0 ? (
          <MenuTrigger>
            <IconButton icon={Ellipsis} label={t("directory.moreActions")} />
            <Menu placement="bottom end">
              <MenuItem icon={Upload} isDisabled description={t("directory.askFiles", { names })}>
                {t("directory.files")}
              </MenuItem>
            </Menu>
          </MenuTrigger>
        ) : isPhone && actions.length > 0 ? (
          <MenuTrigger>
            <IconButton icon={Ellipsis} label={t("directory.moreActions")} />
            <Menu>
              {actions.map(({ id, label, icon, run }) => (
                <MenuItem key={id} id={id} icon={icon} onAction={run}>
                  {label}
                </MenuItem>
              ))}
            </Menu>
          </MenuTrigger>
        ) : (
          actions.map(({ id, label, icon, run }) => (
            <Button key={id} variant="ghost" icon={icon} onPress={run}>
              {label}
            </Button>
          ))
        )}
        {canWrite && (
          <Button variant="primary" icon={Plus} onPress={() => setDialog("new")}>
            {t("contacts.new")}
          </Button>
        )}
      </PageHeader>
      <ListToolbar
        label={t("directory.search")}
        placeholder={t("contacts.searchHint")}
        text={text}
        onSearch={(q) => navigate({ to: "/contacts", search: { q, ...filter }, replace: true })}
        count={count === undefined ? undefined : t("directory.count", { count })}
      >
        <ListFilters
          filter={filter}
          onChange={(next) => navigate({ to: "/contacts", search: { q: text || undefined, ...next } })}
        />
      </ListToolbar>
      <ContactTable query={query} showsCompany selection={canWrite ? { ids, set: setIds } : undefined} empty={empty} />
      {selected.length > 0 && <BulkBar contacts={selected} total={count ?? selected.length} onSelect={setIds} />}
      {dialog === "new" && (
        <ContactDialog
          onClose={close}
          onCreated={({ customer: id }) => navigate({ to: "/contacts/$id", params: { id } })}
        />
      )}
      {dialog === "import" && <ImportDialog onClose={close} />}
    </div>
  );
}
