//! The response bodies of the site routes.

use cluster::sites::{PromotionReport, SiteRole, SiteStatus};
use engine::metadata::ClusterMetadata;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The state of all sites, as the responding node sees it.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
pub struct SitesBody {
    /// The responding node's site.
    pub site: String,
    /// The responding node's role: `active`, `standby`, `promoting`, `fenced` or `rejoining`.
    pub role: String,
    /// Whether the responding node may serve requests.
    pub serving: bool,
    /// The active site, or `null` if it is unknown.
    pub active_site: Option<String>,
    /// The epoch of the responding node's data. It starts at 0 and increases with each promotion.
    pub epoch: u64,
    /// Whether the witness responds, or `null` without a witness.
    pub witness_reachable: Option<bool>,
    /// The time left on the responding node's lease in milliseconds, or `null` without a witness.
    pub lease_remaining_ms: Option<u64>,
    /// All nodes of the cluster.
    pub nodes: Vec<SiteNodeBody>,
    /// The replication of each shard whose leader is reachable.
    pub shards: Vec<SiteShardBody>,
    /// The shards without a reachable leader.
    pub unavailable_shards: Vec<u32>,
    /// The latest promotion, if any.
    pub last_promotion: Option<PromotionBody>,
    /// The directories on the responding node that hold data from before a rejoin.
    pub diverged_directories: Vec<String>,
}

/// A node and its site.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
pub struct SiteNodeBody {
    /// The node's ID.
    pub node: u64,
    /// The node's site, or `null` if it has never reported one.
    pub site: Option<String>,
    /// The node's role, or `unreachable`.
    pub role: String,
}

/// A shard's replication to the standby site.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
pub struct SiteShardBody {
    /// The shard's number.
    pub shard: u32,
    /// The site of the shard's leader.
    pub site: String,
    /// The number of replicas at other sites.
    pub standby_replicas: u64,
    /// The number of committed log entries that no standby replica has confirmed.
    pub lag_entries: u64,
    /// The age of the oldest such entry, in milliseconds.
    pub lag_ms: u64,
}

/// What a promotion kept, and what it may have lost.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
pub struct PromotionBody {
    /// The promoted site.
    pub site: String,
    /// The epoch that the promotion started.
    pub epoch: u64,
    /// The time of the promotion, in Unix milliseconds.
    pub at_ms: u64,
    /// Whether the witness stopped the other site. Otherwise the operator confirmed that it was down.
    pub witnessed: bool,
    /// The nodes of the promoted site that did not take part. They must rejoin.
    pub missing_nodes: Vec<u64>,
    /// The recovery point of each shard.
    pub shards: Vec<PromotedShardBody>,
}

/// What a promotion kept of one shard.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
pub struct PromotedShardBody {
    /// The shard's number.
    pub shard: u32,
    /// The index of the last log entry that was kept.
    pub last_index: u64,
    /// The time of the last command that was kept, in Unix milliseconds, or 0 without any. Later commands are lost.
    pub recovery_point_ms: u64,
    /// A lower bound on the number of lost log entries. Each entry holds one or more commands.
    pub known_lost_entries: u64,
    /// Whether an interrupted snapshot transfer has also cost older values that the lost entries replaced.
    pub rows_discarded: bool,
    /// The names of the tenants that are now on the shard.
    pub tenants: Vec<String>,
}

/// The result of a rejoin.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
pub struct RejoinBody {
    /// The fenced nodes that are now restarting to rejoin.
    pub nodes: Vec<u64>,
}

fn role_name(role: SiteRole) -> &'static str {
    match role {
        SiteRole::Active => "active",
        SiteRole::Standby => "standby",
        SiteRole::Promoting => "promoting",
        SiteRole::Fenced => "fenced",
        SiteRole::Rejoining => "rejoining",
    }
}

impl SitesBody {
    pub(super) fn new(
        status: SiteStatus,
        metadata: &ClusterMetadata,
        unavailable_shards: Vec<u32>,
        diverged_directories: Vec<String>,
    ) -> Self {
        let nodes = status.nodes.into_iter().map(|(id, node)| SiteNodeBody {
            node: id.0,
            site: node.site,
            role: node.role.map_or("unreachable", role_name).to_owned(),
        });
        let shards = status.shards.into_iter().map(|(id, shard)| SiteShardBody {
            shard: id.0,
            site: shard.site,
            standby_replicas: shard.standby_replicas,
            lag_entries: shard.lag_entries,
            lag_ms: shard.lag_ms,
        });
        Self {
            site: status.site,
            role: role_name(status.role).to_owned(),
            serving: status.is_serving,
            active_site: status.active_site,
            epoch: status.epoch,
            witness_reachable: status.witness_reachable,
            lease_remaining_ms: status.lease_remaining_ms,
            nodes: nodes.collect(),
            shards: shards.collect(),
            unavailable_shards,
            last_promotion: status.last_promotion.map(|report| PromotionBody::new(report, metadata)),
            diverged_directories,
        }
    }
}

impl PromotionBody {
    pub(super) fn new(report: PromotionReport, metadata: &ClusterMetadata) -> Self {
        let shards = report.shards.into_iter().map(|(id, shard)| {
            let tenants = metadata
                .tenants
                .iter()
                .filter(|(tenant, _)| metadata.shard_of(**tenant) == Some(id));
            PromotedShardBody {
                shard: id.0,
                last_index: shard.last_index,
                recovery_point_ms: shard.last_at_ms,
                known_lost_entries: shard.known_lost_entries,
                rows_discarded: shard.rows_discarded,
                tenants: tenants.map(|(_, tenant)| tenant.name.to_string()).collect(),
            }
        });
        Self {
            site: report.site,
            epoch: report.epoch,
            at_ms: report.at_ms,
            witnessed: report.witnessed,
            missing_nodes: report.missing_nodes.iter().map(|node| node.0).collect(),
            shards: shards.collect(),
        }
    }
}
