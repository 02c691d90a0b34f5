import type { Schemas } from "@kaiwa/sdk";
import { useQuery } from "@tanstack/react-query";
import { useState } from "react";
import { errorMessage, unwrap } from "@/data";
import { t } from "@/i18n";
import { Badge, Button, ConfirmDialog, formatDuration, formatNumber, Skeleton } from "@/ui";
import { indexQuery, operator, refreshAll, tenantPath, tenantsQuery } from "./api";
import { Heading, List, Loaded } from "./parts";
import styles from "./System.module.css";

export function SearchIndexPage() {
  return (
    <>
      <Heading title={t("system.index")} description={t("system.index.hint")} />
      <Loaded query={useQuery(tenantsQuery)}>
        {(tenants) => (
          <List
            title={t("system.workspaces")}
            columns={[
              t("system.workspace"),
              t("system.status"),
              t("system.location"),
              t("system.conversations"),
              t("system.contacts"),
              "",
            ]}
            items={tenants}
            searchText={({ name }) => name}
            empty={t("system.workspaces.empty")}
          >
            {(tenant) => <IndexRow key={tenant.id} {...tenant} />}
          </List>
        )}
      </Loaded>
    </>
  );
}

function IndexState({ rebuild_percent: percent, lag_events, lag_ms }: Schemas["SearchIndexStatus"]) {
  if (percent != null) return <Badge tone="info">{t("system.index.rebuilding", { percent })}</Badge>;
  if (lag_events > 0)
    return <Badge tone="warning">{t("system.index.behind", { duration: formatDuration(lag_ms) })}</Badge>;
  return <Badge tone="success">{t("system.index.current")}</Badge>;
}

function IndexRow({ id, name }: Schemas["Tenant"]) {
  const { data, error } = useQuery(indexQuery(id));
  const [isConfirming, setConfirming] = useState(false);
  const failure = error ? errorMessage(error) : data?.error;
  const rebuild = () =>
    unwrap(operator.POST("/v1/admin/tenants/{tenant}/search-index/rebuild", { ...tenantPath(id), body: {} })).then(
      refreshAll,
    );
  return (
    <tr>
      <th scope="row">{name}</th>
      <td>
        {failure ? (
          <p className={styles.failure}>{failure}</p>
        ) : data ? (
          <IndexState {...data} />
        ) : (
          <Skeleton width={72} />
        )}
      </td>
      <td>{data && (data.shared ? t("system.index.shared") : t("system.nodeName", { id: data.node }))}</td>
      <td>{data?.conversations == null ? "–" : formatNumber(data.conversations)}</td>
      <td>{data?.contacts == null ? "–" : formatNumber(data.contacts)}</td>
      <td data-numeric>
        <Button size="sm" onPress={() => setConfirming(true)}>
          {t("system.index.rebuild")}
        </Button>
        <ConfirmDialog
          title={t("system.index.confirm", { name })}
          confirmLabel={t("system.index.rebuild")}
          isOpen={isConfirming}
          onOpenChange={setConfirming}
          onConfirm={rebuild}
        >
          {t("system.index.effect")}
        </ConfirmDialog>
      </td>
    </tr>
  );
}
