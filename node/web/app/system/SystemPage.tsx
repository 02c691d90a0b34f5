import { useQuery } from "@tanstack/react-query";
import { Link, useParams } from "@tanstack/react-router";
import { Archive, Building2, DatabaseBackup, LogOut, Search, Server } from "lucide-react";
import { useState } from "react";
import { t } from "@/i18n";
import { Badge, Banner, Button, Card, Form, Logo, TextField } from "@/ui";
import { ArchivePage } from "./ArchivePage";
import { clusterQuery, setAdminKey, useAdminKey } from "./api";
import { BackupsPage } from "./BackupsPage";
import { ClusterPage } from "./ClusterPage";
import { InitPage } from "./InitPage";
import { Heading } from "./parts";
import { SearchIndexPage } from "./SearchIndexPage";
import styles from "./System.module.css";
import { WorkspacePage } from "./WorkspacePage";
import { WorkspacesPage } from "./WorkspacesPage";

const SECTIONS = [
  { id: "cluster", Icon: Server, Page: ClusterPage },
  { id: "workspaces", Icon: Building2, Page: WorkspacesPage },
  { id: "backups", Icon: DatabaseBackup, Page: BackupsPage },
  { id: "archive", Icon: Archive, Page: ArchivePage },
  { id: "index", Icon: Search, Page: SearchIndexPage },
] as const;

export function SystemPage() {
  return useAdminKey().key ? <Layout /> : <SignIn />;
}

function Layout() {
  const [name, tenant] = useParams({ from: "/system/$" })._splat?.split("/") ?? [];
  const section = SECTIONS.find(({ id }) => id === name) ?? SECTIONS[0];
  const status = useQuery(clusterQuery).data;
  return (
    <div className={styles.shell}>
      <header className={styles.header}>
        <Logo />
        <strong>{t("system.title")}</strong>
        {status && <Badge>{t("system.nodeName", { id: status.node })}</Badge>}
        <Button variant="ghost" size="sm" icon={LogOut} onPress={() => setAdminKey(undefined)}>
          {t("system.signOut")}
        </Button>
      </header>
      <nav aria-label={t("system.title")} className={styles.nav}>
        {SECTIONS.map(({ id, Icon }) => (
          <Link key={id} to="/system/$" params={{ _splat: id }} aria-current={id === section.id ? "page" : undefined}>
            <Icon />
            {t(`system.${id}`)}
          </Link>
        ))}
      </nav>
      <main className={styles.main}>
        {status && !status.cluster ? (
          <InitPage node={status.node} />
        ) : section.id === "workspaces" && tenant ? (
          <WorkspacePage key={tenant} tenant={tenant} />
        ) : (
          <section.Page />
        )}
      </main>
    </div>
  );
}

function SignIn() {
  const [key, setKey] = useState("");
  const { wasRejected } = useAdminKey();
  return (
    <main className={styles.signIn}>
      <Card>
        <Logo size={36} />
        <Heading title={t("system.title")} description={t("system.signIn.hint")} />
        <Form
          onSubmit={(event) => {
            event.preventDefault();
            setAdminKey(key.trim());
          }}
        >
          {wasRejected && <Banner tone="danger">{t("system.key.rejected")}</Banner>}
          <TextField
            isRequired
            autoFocus
            type="password"
            autoComplete="off"
            label={t("system.key")}
            description={t("system.key.hint")}
            value={key}
            onChange={setKey}
          />
          <Button type="submit" variant="primary">
            {t("system.signIn")}
          </Button>
        </Form>
      </Card>
    </main>
  );
}
