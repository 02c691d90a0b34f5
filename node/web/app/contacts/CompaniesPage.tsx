import { Link, useNavigate, useSearch } from "@tanstack/react-router";
import { Building2, Plus, SearchX } from "lucide-react";
import { useState } from "react";
import { useCanInAllQueues } from "@/data";
import { t } from "@/i18n";
import { useCommands } from "@/navigation/commands";
import { Avatar, Button, EmptyState, formatNumber, PageHeader, RelativeTime, useIsPhone, usePageTitle } from "@/ui";
import { CompanyDialog } from "./CompanyDialog";
import styles from "./Lists.module.css";
import { ListToolbar } from "./ListToolbar";
import { type Company, useCompanies } from "./queries";
import { type Column, VirtualTable } from "./VirtualTable";

export function CompaniesPage() {
  const { q: text = "" } = useSearch({ from: "/app/companies" });
  const navigate = useNavigate();
  const query = useCompanies({ text });
  const [isCreating, setCreating] = useState(false);
  const canWrite = useCanInAllQueues("contacts:write");
  const isPhone = useIsPhone();
  const count = query.data?.pages[0]?.total;
  const title = t("directory.companies");
  usePageTitle(title);
  useCommands(
    [
      {
        id: "companies.new",
        group: title,
        label: t("directory.company.new"),
        icon: Plus,
        shortcut: "n",
        run: () => setCreating(true),
      },
    ],
    canWrite,
  );

  const columns: Column<Company>[] = [
    {
      label: t("contacts.field.name"),
      cell: ({ company, name, contacts }) => (
        <div className={styles.identity}>
          <Avatar name={name} kind="company" />
          <div className="truncate">
            <Link to="/companies/$id" params={{ id: company }}>
              {name}
            </Link>
            {isPhone && <p>{t("directory.count", { count: contacts ?? 0 })}</p>}
          </div>
        </div>
      ),
    },
    { label: t("directory.company.domains"), cell: ({ domains }) => domains.join(", ") },
    { label: t("directory.title"), width: "104px", cell: ({ contacts }) => formatNumber(contacts ?? 0) },
    { label: t("contacts.field.notes"), cell: ({ notes }) => notes },
    { label: t("directory.updated"), width: "144px", cell: ({ changed_at_ms }) => <RelativeTime at={changed_at_ms} /> },
  ];
  return (
    <div className={styles.page}>
      <PageHeader title={title}>
        {canWrite && (
          <Button variant="primary" icon={Plus} onPress={() => setCreating(true)}>
            {t("directory.company.new")}
          </Button>
        )}
      </PageHeader>
      <ListToolbar
        label={t("directory.company.search")}
        placeholder={t("directory.company.searchHint")}
        text={text}
        onSearch={(q) => navigate({ to: "/companies", search: { q }, replace: true })}
        count={count == null ? undefined : t("directory.company.count", { count })}
      />
      <VirtualTable
        label={title}
        query={query}
        rows={query.data?.pages.flatMap((page) => page.companies) ?? []}
        rowKey={({ company }) => company}
        columns={columns}
        empty={
          text ? (
            <EmptyState icon={SearchX} title={t("directory.noMatches", { text })} />
          ) : (
            <EmptyState
              icon={Building2}
              title={t("directory.company.empty")}
              description={t("directory.company.emptyHint")}
            />
          )
        }
      />
      {isCreating && (
        <CompanyDialog
          onClose={() => setCreating(false)}
          onCreated={({ company: id }) => navigate({ to: "/companies/$id", params: { id } })}
        />
      )}
    </div>
  );
}
