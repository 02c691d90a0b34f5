import { useMutation, useQuery } from "@tanstack/react-query";
import { GraduationCap, Store } from "lucide-react";
import { useSession } from "@/data";
import { t } from "@/i18n";
import { Badge, Banner, Button, formatNumber, formatTime, LinkButton, Section, SkeletonRows, toast } from "@/ui";
import { controlNode, DEMO_ROLES, type DemoNode, type DemoState, fetchState, signInAs } from "./api";
import styles from "./ClusterView.module.css";

const POLL_INTERVAL_MS = 600;

/** Signs in as another of the demo's accounts, to show what each role sees. */
function Roles() {
  const { name, role: own } = useSession();
  const { mutate, isPending, variables } = useMutation({
    mutationFn: signInAs,
    onSuccess: () => location.assign("/inbox/mine"),
    onError: () => toast.error(t("demoCluster.role.failed")),
  });
  return (
    <div className={styles.stack}>
      <p className={styles.hint}>{t("demoCluster.role.hint", { name })}</p>
      <div className={styles.row}>
        {DEMO_ROLES.map((role) => (
          <Button
            key={role}
            variant={role === own ? "primary" : undefined}
            aria-pressed={role === own}
            isPending={isPending && variables === role}
            onPress={() => role === own || mutate(role)}
          >
            {t(`demoCluster.role.${role}`)}
          </Button>
        ))}
      </div>
    </div>
  );
}

/** The demo's nodes, with buttons that kill and restart them, and the evidence that no message was lost. */
export function ClusterView() {
  const { data, isError } = useQuery({
    queryKey: ["demo"],
    queryFn: fetchState,
    refetchInterval: POLL_INTERVAL_MS,
    retry: false,
    gcTime: 0,
  });
  if (isError) return <Banner tone="warning">{t("demoCluster.stopped")}</Banner>;
  if (!data) return <SkeletonRows count={3} />;
  const { nodes, tenant_shard } = data.cluster;
  const hasQuorum = nodes.filter((node) => node.alive).length > nodes.length / 2;
  return (
    <>
      <Section title={t("demoCluster.role")}>
        <Roles />
      </Section>
      <Section title={t("demoCluster.try")}>
        <div className={styles.stack}>
          <p className={styles.hint}>{t("demoCluster.try.hint")}</p>
          <div className={styles.row}>
            <LinkButton href="/shop" target="_blank" icon={Store}>
              {t("demoCluster.shop")}
            </LinkButton>
            <LinkButton href="/demo/practice" target="_blank" icon={GraduationCap}>
              {t("demoCluster.training")}
            </LinkButton>
          </div>
        </div>
      </Section>
      <Section title={t("demoCluster.nodes")}>
        <div className={styles.stack}>
          <p className={styles.hint}>{t("demoCluster.nodes.hint")}</p>
          {nodes.map((node) => (
            <NodeCard key={node.id} node={node} shard={tenant_shard} />
          ))}
          {hasQuorum ? <Failover {...data} /> : <Banner tone="danger">{t("demoCluster.noQuorum")}</Banner>}
        </div>
      </Section>
      <Section title={t("demoCluster.messages")}>
        <Messages {...data} />
      </Section>
      {data.log.length > 0 && (
        <Section title={t("demoCluster.log")} collapsible>
          <ol className={styles.stack} lang="en">
            {data.log.map((line) => (
              <li key={line.id} className={styles.hint}>
                {formatTime(line.at_ms)} · {line.text}
              </li>
            ))}
          </ol>
        </Section>
      )}
    </>
  );
}

function NodeCard({ node, shard }: { node: DemoNode; shard: number | null }) {
  const action = node.alive ? "kill" : "start";
  const control = useMutation({
    mutationFn: () => controlNode(node.id, action),
    onError: (error) => toast.error(error.message),
  });
  const replica = node.shards.find((candidate) => candidate.shard === shard);
  const role = replica?.role === "leader" ? "leader" : "follower";
  const state = node.alive ? (node.answers ? role : "starting") : "down";
  const tone = ({ leader: "accent", follower: "success", starting: "warning", down: "danger" } as const)[state];
  const name = t("demoCluster.node", { id: node.id });
  return (
    <article className={styles.node} aria-label={name}>
      <div>
        <div className={styles.row}>
          <strong>{name}</strong>
          <Badge tone={tone}>{t(`demoCluster.node.${state}`)}</Badge>
        </div>
        {replica && (
          <p className={styles.hint}>
            {t("demoCluster.replica", {
              term: replica.term,
              index: replica.applied_index,
              lag: node.lag[replica.shard] ?? 0,
            })}
          </p>
        )}
      </div>
      <Button
        size="sm"
        variant={state === "leader" ? "danger" : "secondary"}
        isPending={control.isPending}
        onPress={() => control.mutate()}
      >
        {t(`demoCluster.${action}`)}
      </Button>
    </article>
  );
}

function Failover({ outage, cluster }: DemoState) {
  if (!outage) return null;
  const election = outage.elections[cluster.tenant_shard ?? -1];
  return (
    <Banner tone="info" title={t("demoCluster.failover", { id: outage.node })}>
      {election !== undefined && <p>{t("demoCluster.failover.election", { seconds: election / 1000 })}</p>}
      {outage.acknowledgements > 0 && (
        <p>{t("demoCluster.failover.delay", { seconds: outage.longest_ack_ms / 1000 })}</p>
      )}
    </Banner>
  );
}

function Messages({ totals, history, faults }: DemoState) {
  const peak = Math.max(4, ...history);
  const bars = history.map((count, second) => `M${second + 0.5} ${peak}v${-count - peak / 40}`).join("");
  return (
    <div className={styles.stack}>
      <dl className={styles.totals}>
        {(["acknowledged", "lost", "duplicated"] as const).map((name) => (
          <div key={name}>
            <dt className={styles.hint}>{t(`demoCluster.${name}`)}</dt>
            <dd>{formatNumber(totals[name])}</dd>
          </div>
        ))}
      </dl>
      <svg className={styles.chart} viewBox={`0 0 ${history.length} ${peak}`} preserveAspectRatio="none" role="img">
        <title>{t("demoCluster.chart")}</title>
        <path d={bars} />
      </svg>
      <p className={styles.hint}>{t("demoCluster.verified", { count: totals.read_back })}</p>
      {faults.map((fault) => (
        <Banner key={fault} tone="danger">
          {fault}
        </Banner>
      ))}
    </div>
  );
}
