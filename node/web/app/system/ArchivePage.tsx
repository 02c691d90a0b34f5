import type { Schemas } from "@kaiwa/sdk";
import { useMutation, useQuery } from "@tanstack/react-query";
import { errorMessage, unwrap } from "@/data";
import { t } from "@/i18n";
import { Badge, Banner, Button, formatBytes, formatDuration, formatNumber, toast } from "@/ui";
import { archiveQuery, operator, refreshAll, tenantsQuery } from "./api";
import { Health } from "./ClusterPage";
import { Heading, List, Loaded } from "./parts";

export function ArchivePage() {
  return (
    <>
      <Heading title={t("system.archive")} description={t("system.archive.hint")}>
        <ActionButton action="scrub" />
        <ActionButton action="seal" />
      </Heading>
      <Loaded query={useQuery(archiveQuery)}>{(status) => <Nodes {...status} />}</Loaded>
    </>
  );
}

function ActionButton({ action }: { action: "scrub" | "seal" }) {
  const { mutate, isPending } = useMutation({
    mutationFn: () => unwrap(operator.POST(`/v1/admin/archive/${action}`, { body: {} })),
    onSuccess: () => toast(t(`system.archive.${action}.done`)),
    onError: (error) => toast.error(errorMessage(error)),
    onSettled: refreshAll,
  });
  return (
    <Button isPending={isPending} onPress={() => mutate()}>
      {t(`system.archive.${action}`)}
    </Button>
  );
}

function NodeState({ damaged, scrubbing, pending_bytes }: Schemas["NodeArchiveStatus"]) {
  if (damaged.length > 0) return <Badge tone="danger">{t("system.archive.damaged")}</Badge>;
  if (pending_bytes > 0)
    return <Badge tone="info">{t("system.archive.fetching", { size: formatBytes(pending_bytes) })}</Badge>;
  return scrubbing ? <Badge tone="info">{t("system.archive.scrubbing")}</Badge> : <Health state="healthy" />;
}

function Nodes({ nodes, unreachable }: Schemas["ArchiveStatus"]) {
  const tenants = useQuery(tenantsQuery).data;
  const damaged = nodes.flatMap(({ node, damaged }) => damaged.map((object) => ({ node, ...object })));
  return (
    <>
      {unreachable.map((id) => (
        <Banner key={id} tone="warning">
          {t("system.archive.unreachable", { id })}
        </Banner>
      ))}
      <List
        title={t("system.nodes")}
        columns={[
          t("system.node"),
          t("system.status"),
          t("system.location"),
          t("system.archive.objects"),
          t("system.archive.size"),
          t("system.archive.unsealed"),
          t("system.archive.oldest"),
        ]}
        items={nodes}
      >
        {(node) => (
          <tr key={node.node}>
            <th scope="row">{t("system.nodeName", { id: node.node })}</th>
            <td>
              <NodeState {...node} />
            </td>
            <td>{t(node.shared ? "system.archive.bucket" : "system.archive.disk")}</td>
            <td>{formatNumber(node.objects)}</td>
            <td>{formatBytes(node.bytes)}</td>
            <td>{formatNumber(node.unsealed_conversations)}</td>
            <td>{node.unsealed_conversations > 0 ? formatDuration(node.unsealed_age_ms) : "–"}</td>
          </tr>
        )}
      </List>
      {damaged.length > 0 && (
        <List
          title={t("system.archive.damaged")}
          columns={[t("system.id"), t("system.status"), t("system.workspace"), t("system.node")]}
          items={damaged}
        >
          {({ node, object, tenant, damage }) => (
            <tr key={`${node}/${object}`}>
              <th scope="row">{object}</th>
              <td>{t(`system.archive.${damage}`)}</td>
              <td>{tenants?.find(({ id }) => id === tenant)?.name ?? tenant}</td>
              <td>{node}</td>
            </tr>
          )}
        </List>
      )}
    </>
  );
}
