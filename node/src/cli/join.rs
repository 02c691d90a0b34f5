//! `kaiwa serve --join`: forms or joins a cluster without an operator.
//!
//! The node makes the same admin requests as `kaiwa cluster init`, `remove-node` and `add-node`, so their safety checks
//! apply. Only the first seed initializes a cluster, and only while every seed responds. A node that lost its disk
//! therefore never starts a second cluster while the other seeds are down.
//!
//! This client runs beside the node, so Raft has no second path for membership changes. A new node first removes an
//! unreachable member that has its address. The Helm chart keeps each node's ID on its volume, so a new volume is a new
//! member.

use std::time::Duration;

use ::cluster::transport::{NoAddress, PeerAddress};
use anyhow::anyhow;
use futures::future::join_all;
use protocol::status::{ShardBody, StatusBody};
use reqwest::Method;
use runtime::config::NodeConfig;
use serde_json::json;

use super::CliError;
use super::admin::{Admin, AdminArgs, KeyArg, local_url};

const RETRY_INTERVAL: Duration = Duration::from_secs(1);
const STATUS_TIMEOUT: Duration = Duration::from_secs(5);

/// One of the initial nodes that `--join` lists.
struct Seed {
    address: PeerAddress,
    admin: AdminArgs,
}

/// The task that makes the local node a member.
pub(super) struct Joiner {
    address: String,
    admin: AdminArgs,
    seeds: Vec<Seed>,
}

impl Joiner {
    /// Fails if a host is invalid or the node has no admin key.
    pub(super) fn new(config: &NodeConfig, hosts: &[String]) -> Result<Self, CliError> {
        let Some(first) = config.auth.admin_keys.first() else {
            return Err(CliError::Usage("--join requires a key in `auth.admin_keys`".to_owned()));
        };
        let key = KeyArg {
            key: Some(first.key.clone()),
        };
        let admin = |admin: String| AdminArgs {
            admin,
            key: key.clone(),
        };
        let mut seeds = Vec::new();
        for host in hosts {
            let invalid = |_: NoAddress| {
                CliError::Usage(format!(
                    "invalid host `{host}` in --join: expected a name or an IP address, without a port"
                ))
            };
            let address = format!("{host}:{}", config.node.cluster_listen.port());
            seeds.push(Seed {
                address: address.parse().map_err(invalid)?,
                admin: admin(super::admin::url_on(&config.node, host)),
            });
        }
        Ok(Self {
            address: config.node.cluster_advertise.to_string(),
            admin: admin(local_url(&config.node)),
            seeds,
        })
    }

    /// Retries until the node is a member, and logs each new reason for waiting. Fails if the cluster refuses its ID,
    /// or if joining would be unsafe.
    pub(super) async fn run(self) -> Result<(), CliError> {
        let mut logged = String::new();
        loop {
            tokio::time::sleep(RETRY_INTERVAL).await;
            let error = match self.attempt().await {
                Ok(()) => return Ok(()),
                Err(CliError::Refused(error)) if error.code() == "node_id_in_use" => {
                    return Err(anyhow!(
                        "this node was removed from the cluster; start it with a new ID and an empty data directory"
                    )
                    .into());
                }
                Err(error @ CliError::Usage(_)) => return Err(error),
                Err(error) => error,
            };
            let reason = error.to_string();
            if reason != logged {
                // A refusal may need an operator.
                if matches!(error, CliError::Refused(_)) {
                    tracing::warn!(%reason, "waiting to join the cluster");
                } else {
                    tracing::info!(%reason, "waiting to join the cluster");
                }
                logged = reason;
            }
        }
    }

    async fn attempt(&self) -> Result<(), CliError> {
        let own = status(&self.admin).await?;
        if is_member(&own) {
            return Ok(());
        }
        let responses = join_all(self.seeds.iter().map(|seed| status(&seed.admin))).await;
        for (seed, response) in self.seeds.iter().zip(&responses) {
            if let Ok(theirs) = response
                && theirs.node != own.node
                && has_leaders(theirs)
            {
                check_may_join(&own, self.seeds.len())?;
                return self.join_through(seed, theirs, own.node).await;
            }
        }
        let seeds = responses.into_iter().collect::<Result<Vec<_>, _>>()?;
        check_may_initialize(&own, &seeds)?;
        self.initialize(&seeds).await
    }

    async fn initialize(&self, statuses: &[StatusBody]) -> Result<(), CliError> {
        let nodes: Vec<_> = (self.seeds.iter().zip(statuses))
            .map(|(seed, status)| json!({ "id": status.node, "address": seed.address.to_string() }))
            .collect();
        let (admin, body) = (Admin::new(&self.admin)?, json!({ "nodes": nodes }));
        admin.call(Method::POST, "/v1/admin/cluster/init", Some(&body)).await?;
        tracing::info!("initialized the cluster");
        Ok(())
    }

    async fn join_through(&self, seed: &Seed, cluster: &StatusBody, id: u64) -> Result<(), CliError> {
        let admin = Admin::new(&seed.admin)?.without_timeout();
        for (member, address) in &cluster.nodes {
            if *address != self.address || *member == id.to_string() {
                continue;
            }
            if cluster.versions.contains_key(member) {
                return Err(anyhow!("node {member} has this node's address and still responds").into());
            }
            admin
                .call(Method::DELETE, &format!("/v1/admin/cluster/nodes/{member}"), None)
                .await?;
            tracing::warn!(%member, "removed the unreachable member that had this node's address");
        }
        let body = json!({ "id": id, "address": self.address });
        admin.call(Method::POST, "/v1/admin/cluster/nodes", Some(&body)).await?;
        tracing::info!("joined the cluster");
        Ok(())
    }
}

async fn status(admin: &AdminArgs) -> Result<StatusBody, CliError> {
    let admin = Admin::new(admin)?.with_timeout(STATUS_TIMEOUT);
    admin.get("/v1/admin/cluster/status").await
}

/// Unless the node is non-voting, a learner does not count, because its addition may have been interrupted.
fn is_member(own: &StatusBody) -> bool {
    let has_joined = |replica: &ShardBody| {
        let members = if own.non_voting.contains(&own.node) {
            &replica.learners
        } else {
            &replica.voters
        };
        replica.closed.is_some() || members.contains(&own.node)
    };
    !own.shards.is_empty() && own.shards.iter().all(has_joined)
}

fn has_leaders(status: &StatusBody) -> bool {
    !status.shards.is_empty() && status.shards.iter().all(|replica| replica.leader.is_some())
}

/// Keeps a cluster with one seed from growing. That seed has nobody to ask whether a cluster exists.
fn check_may_join(own: &StatusBody, seed_count: usize) -> Result<(), CliError> {
    if seed_count == 1 && own.cluster.is_none() {
        return Err(CliError::Usage(
            "--join lists only one host, which would start a second cluster if it lost its disk; \
             list at least two hosts on every node"
                .to_owned(),
        ));
    }
    Ok(())
}

/// Fails with the reason for waiting, unless this node is the first of `seeds` and they have no cluster yet.
fn check_may_initialize(own: &StatusBody, seeds: &[StatusBody]) -> Result<(), CliError> {
    if !needs_init(seeds) {
        return Err(anyhow!("the cluster has no quorum").into());
    }
    if seeds[0].node != own.node {
        return Err(anyhow!("the first host has not initialized the cluster yet").into());
    }
    Ok(())
}

/// Returns whether some shard has members on none of the seeds, as before an initialization or after an interrupted one.
fn needs_init(seeds: &[StatusBody]) -> bool {
    let is_empty = |replica: &ShardBody| replica.closed.is_none() && replica.voters.is_empty();
    let is_new = |shard: u32| {
        seeds
            .iter()
            .all(|seed| seed.cluster.is_none() || seed.replica(shard).is_some_and(is_empty))
    };
    is_new(0) || seeds[0].shards.iter().any(|replica| is_new(replica.shard))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the status of a node that knows no leader, given the voters of each of its shards.
    fn node(id: u64, shards: &[&[u64]]) -> StatusBody {
        let replicas = Vec::from_iter(shards.iter().enumerate().map(|(shard, voters)| {
            json!({
                "shard": shard, "role": "follower", "term": 0, "voters": voters, "learners": [], "last_index": 0,
                "commit_index": 0, "applied_index": 0, "snapshot_index": 0, "purged_index": 0, "digest_index": 0,
                "digest": "", "pending": 0, "lag": {},
            })
        }));
        let cluster = (!shards.is_empty()).then_some("c0ffee");
        let body =
            json!({"node": id, "cluster": cluster, "nodes": {}, "public_urls": {}, "draining": [], "shards": replicas});
        serde_json::from_value(body).unwrap()
    }

    #[test]
    fn only_the_first_seed_initializes() {
        let seeds = [1, 2, 3].map(|id| node(id, &[]));
        assert!(check_may_initialize(&seeds[0], &seeds).is_ok());
        assert!(check_may_initialize(&seeds[1], &seeds).is_err());
    }

    #[test]
    fn an_interrupted_initialization_resumes() {
        let seeds = [1, 2, 3].map(|id| node(id, &[&[1, 2, 3], &[]]));
        assert!(!is_member(&seeds[0]));
        assert!(check_may_initialize(&seeds[0], &seeds).is_ok());
    }

    #[test]
    fn a_learner_has_joined_only_if_it_is_non_voting() {
        let mut own = node(4, &[&[1, 2, 3], &[1, 2, 3]]);
        own.shards[0].learners = vec![4];
        own.non_voting = vec![4];
        assert!(!is_member(&own));
        own.shards[1].learners = vec![4];
        assert!(is_member(&own));
        own.non_voting.clear();
        assert!(!is_member(&own));
    }

    #[test]
    fn one_surviving_seed_prevents_a_second_cluster() {
        let mut damaged = node(3, &[&[]]);
        damaged.shards[0].closed = Some("corrupt log".to_owned());
        for survivor in [node(3, &[&[1, 2, 3]]), damaged] {
            let seeds = [node(4, &[]), node(5, &[]), survivor];
            assert!(check_may_initialize(&seeds[0], &seeds).is_err());
        }
    }

    #[test]
    fn a_cluster_with_one_seed_cannot_grow() {
        assert!(matches!(check_may_join(&node(2, &[]), 1), Err(CliError::Usage(_))));
        assert!(check_may_join(&node(2, &[]), 2).is_ok());
    }
}
