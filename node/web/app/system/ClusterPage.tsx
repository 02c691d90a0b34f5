import type { Schemas } from "@kaiwa/sdk";
import { useQuery } from "@tanstack/react-query";
import { Stat, Stats } from "@/charts";
import { t } from "@/i18n";
import { Badge, Banner, formatBytes, formatNumber, RelativeTime } from "@/ui";
import { backupsQuery, clusterQuery, tenantsQuery } from "./api";
import { nodeHealth, type State, shardState, TONES } from "./health";
import { Heading, List, Loaded } from "./parts";
import styles from "./System.module.css";

type Status = Schemas["StatusBody"];

const NAMED_SHARDS_MAX = 4;

export function Health({ state }: { state: State }) {
  return <Badge tone={TONES[state]}>{t(`system.health.${state}`)}</Badge>;
}

function NodeStatus({ status, node }: { status: Status; node: number }) {
  const { state, shards, reason } = nodeHealth(status, node);
  const affected =
    shards.length > NAMED_SHARDS_MAX
      ? t("system.shardCount", { count: shards.length })
      : shards.map((id) => t("system.shardName", { id })).join(", ");
  return (
    <>
      <Health state={state} /> {status.draining.includes(node) && <Health state="draining" />}{" "}
      {affected && <span className={styles.muted}>{affected}</span>}
      {reason && <p className={styles.failure}>{reason}</p>}
    </>
  );
}

export function ClusterPage() {
  return (
    <>
      <Heading title={t("system.cluster")} description={t("system.cluster.hint")} />
      <Loaded query={useQuery(clusterQuery)}>{(status) => <Overview status={status} />}</Loaded>
    </>
  );
}

function Overview({ status }: { status: Status }) {
  const { shards, upgrade, remote_shards: remote = [], non_voting: nonVoting = [] } = status;
  const tenants = useQuery(tenantsQuery).data;
  const backups = useQuery(backupsQuery).data?.backups;
  const backup = backups?.find(({ run }) => !run.error);
  const nodes = Object.keys(status.nodes).map(Number);
  const share = (count: number, total: number) =>
    ({ value: t("system.share", { count, total }), tone: count < total ? "danger" : undefined }) as const;
  const reachable = nodes.filter((node) => nodeHealth(status, node).state !== "down");
  const available = shards.filter(({ leader, closed }) => leader != null && !closed);
  return (
    <>
      <Stats>
        <Stat label={t("system.nodesOnline")} {...share(reachable.length, nodes.length)} />
        <Stat label={t("system.shardsAvailable")} {...share(available.length, shards.length)} />
        <Stat label={t("system.workspaces")} value={tenants && formatNumber(tenants.length)} />
        <Stat
          label={t("system.backups.last")}
          value={backup ? <RelativeTime at={backup.finished_at_ms} /> : backups && t("system.never")}
          tone={backups && (!backup || backup !== backups[0]) ? "warning" : undefined}
          detail={backups?.[0]?.run.error && t("system.backups.lastFailed")}
        />
      </Stats>
      {nodes.length - nonVoting.length < 3 && <Banner tone="neutral">{t("system.noRedundancy")}</Banner>}
      {upgrade && <Banner>{t("system.upgrade", { version: upgrade.to })}</Banner>}
      {status.catching_up?.map(({ node, shard, lag, sent_bytes }) => (
        <Banner key={`${node}/${shard}`}>
          {t("system.catchingUp", { node, shard, lag, sent: formatBytes(sent_bytes) })}
        </Banner>
      ))}
      <List
        title={t("system.nodes")}
        columns={[
          t("system.node"),
          t("system.status"),
          t("system.address"),
          t("system.publicUrl"),
          t("system.zone"),
          t("system.leads"),
        ]}
        items={nodes}
      >
        {(id) => (
          <tr key={id}>
            <th scope="row">
              {t("system.nodeName", { id })}{" "}
              {id === status.node && <span className={styles.muted}>{t("system.thisNode")}</span>}
            </th>
            <td>
              <NodeStatus status={status} node={id} />
            </td>
            <td>{status.nodes[id]}</td>
            <td>{status.public_urls[id] ?? "–"}</td>
            <td>{status.zones?.[id] ?? "–"}</td>
            <td>
              {nonVoting.includes(id) ? t("system.nonVoting") : shards.filter(({ leader }) => leader === id).length}
            </td>
          </tr>
        )}
      </List>
      <List
        title={t("system.shards")}
        meta={remote.length > 0 ? t("system.remoteShards", { count: remote.length }) : undefined}
        columns={[
          t("system.shard"),
          t("system.status"),
          t("system.leader"),
          t("system.voters"),
          t("system.workspaces"),
          t("system.term"),
          t("system.commitIndex"),
          t("system.lag"),
        ]}
        items={shards}
      >
        {(shard) => (
          <tr key={shard.shard}>
            <th scope="row">{t("system.shardName", { id: shard.shard })}</th>
            <td>
              <Health state={shardState(status, shard)} />
              {shard.closed && <p className={styles.failure}>{shard.closed}</p>}
            </td>
            <td>{shard.leader == null ? "–" : t("system.nodeName", { id: shard.leader })}</td>
            <td>{shard.voters.join(", ")}</td>
            <td>{shard.shard === 0 ? "–" : tenants?.filter((tenant) => tenant.shard === shard.shard).length}</td>
            <td>{formatNumber(shard.term)}</td>
            <td>{formatNumber(shard.commit_index)}</td>
            {/* Only a leader knows how far its followers are behind. */}
            <td>
              {shard.role === "leader" ? t("system.entries", { count: Math.max(0, ...Object.values(shard.lag)) }) : "–"}
            </td>
          </tr>
        )}
      </List>
    </>
  );
}
