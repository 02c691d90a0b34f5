import { useQuery } from "@tanstack/react-query";
import { Link } from "@tanstack/react-router";
import { Plus } from "lucide-react";
import { useState } from "react";
import { t } from "@/i18n";
import { Avatar, Button } from "@/ui";
import { tenantsQuery } from "./api";
import { type AccountLink, LinkDialog, WorkspaceDialog } from "./dialogs";
import { Heading, List, Loaded } from "./parts";
import styles from "./System.module.css";

export function WorkspacesPage() {
  const [isCreating, setCreating] = useState(false);
  const [link, setLink] = useState<AccountLink>();
  return (
    <>
      <Heading title={t("system.workspaces")} description={t("system.workspaces.hint")}>
        <Button variant="primary" icon={Plus} onPress={() => setCreating(true)}>
          {t("system.workspaces.new")}
        </Button>
      </Heading>
      <Loaded query={useQuery(tenantsQuery)}>
        {(tenants) => (
          <List
            title={t("system.workspaces.count", { count: tenants.length })}
            columns={[t("common.name"), t("system.shard"), t("system.tenantId")]}
            items={tenants}
            searchText={({ name, id }) => `${name} ${id}`}
            empty={t("system.workspaces.empty")}
          >
            {({ id, name, shard }) => (
              <tr key={id}>
                <th scope="row">
                  <Link to="/system/$" params={{ _splat: `workspaces/${id}` }} className={styles.name}>
                    <Avatar kind="company" size="sm" name={name} />
                    {name}
                  </Link>
                </th>
                <td>{shard}</td>
                <td>
                  <code className={styles.muted}>{id}</code>
                </td>
              </tr>
            )}
          </List>
        )}
      </Loaded>
      {isCreating && <WorkspaceDialog onInvited={setLink} onClose={() => setCreating(false)} />}
      {link && <LinkDialog link={link} onClose={() => setLink(undefined)} />}
    </>
  );
}
