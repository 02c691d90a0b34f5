//! A standby site: non-voting replicas in another region that can take over.
//!
//! A shard's voters are all at one site, and its members at other sites are permanent learners. Commits and reads
//! therefore never wait for another site.
//!
//! | Operation | Method | Loses data |
//! |---|---|---|
//! | Switchover | [`Shards::switch_over`](crate::shards::Shards::switch_over) | No. It is a Raft membership change. |
//! | Promotion | [`Shards::promote_site`](crate::shards::Shards::promote_site) | The entries that the standby lacks |
//! | Rejoin | [`Shards::rejoin_site`](crate::shards::Shards::rejoin_site) | No. Diverged data is set aside. |
//!
//! The memberships are the only record of which site is active, and placement runs per site. Voters retain the log for
//! a silent standby for 15 minutes, unless disk space or erasure forbids it. All nodes exchange **site heartbeats**
//! four times per second. The protocol's state and decisions are in `sites/`, and its tasks are in `shards/sites/`.
//!
//! # Switchover
//!
//! A switchover replaces each shard's voters by joint consensus and then transfers its leadership, so Raft guarantees
//! that nothing is lost. A leader finishes a shard that was left halfway. Repeating the command moves the remaining
//! shards.
//!
//! # Promotion
//!
//! A promotion has no quorum to ask, so it starts a new **epoch** outside Raft. Each attempt uses a higher one, like a
//! ballot in Paxos. A node that learns of a promotion in which it had no part is **fenced**.
//!
//! 1. A majority of the site durably promises the epoch, closes its replicas and reports their logs. The witness
//!    promises it too.
//! 2. With a witness, the coordinator waits for the longest lease plus 10%.
//! 3. It decides the **plan**: for each shard, the most up-to-date log and the new voters. The witness stores the plan,
//!    and heartbeats spread it.
//! 4. Each participant saves the plan, the chosen replicas append the new membership, and all reopen. A replica with
//!    rows beyond the chosen log is rebuilt first.
//!
//! # Why it is safe
//!
//! | Property | Why it holds |
//! |---|---|
//! | The old site cannot disturb the new one, whatever its Raft terms. | Every frame carries its sender's epoch and is dropped in any other (`sites/gate.rs`). Only site messages pass. |
//! | The old site is fenced on first contact. | A node that learns of a plan without it saves that before it responds, and never reopens that data. |
//! | With a witness, two epochs never serve at once. | A node checks its lease after each commit or read and before it responds. A renewal needs the witness, or a majority of every site. Step 1 ends both, and step 2 outlasts the last renewal. |
//! | Losing only the witness, or only the standby, stops nothing. | The other kind of renewal remains. A promoted site needs only its own majority until it learns that another site has rejoined. Until then, that site cannot be promoted without a confirmation. |
//! | Every committed entry that a participant has is kept. | The most up-to-date log contains them all (Raft, section 5.4.1). A replica that lacks the new membership starts no election and gets no vote. |
//! | An entry that `Shards::wait_for_standby` has reported is kept. | A replica that has lost its log counts like an absent node until it has caught up, and such nodes must not be a majority of the site. Only the operator can waive that. |
//! | An interrupted or concurrent promotion is safe. | Any two majorities of a site share a node, which promises each epoch once. An attempt builds on the newest plan that it finds, and excludes the nodes that this plan excluded. |
//! | An undecided promotion can be aborted. | A promise is never taken back. The old site is promoted in a higher epoch instead, from its own logs, which fences the standby. |
//! | A rejoining node can keep its ID without its votes. | It has never voted in the new epoch. It moves its data to `diverged-<epoch>` and catches up as a learner (`recovery.rs`). |
//!
//! The lease assumes that monotonic clocks keep running, at rates within 10% of each other, which a suspended machine
//! can violate. It also assumes that the witness keeps its disk, that removed nodes are not promoted, and that the
//! witness settings of an isolated site are not changed. Without a witness, an isolated old site keeps acknowledging
//! until first contact, and those writes end up only in its diverged data.
//!
//! Shards are cut independently. Code that orders steps across shards calls `Shards::wait_for_standby` between them,
//! and so do background deletions from a bucket. `cluster/tests/simulation/sites.rs` runs all three operations under
//! kills and partitions.

pub(crate) mod gate;
pub(crate) mod messages;
pub(crate) mod plan;
pub(crate) mod state;
pub mod witness;

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

pub use crate::config::{SiteConfig, WitnessConfig};
use crate::error::MembershipError;
use crate::state_machine::ShardId;
use crate::transport::NodeId;

/// What a node currently does for its site.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum SiteRole {
    /// The node's site has voters of shard 0.
    Active,
    /// The node replicates without voting. It can serve requests through the active site.
    Standby,
    /// The node's replicas are closed for a promotion. If that was interrupted, it must be repeated.
    Promoting,
    /// A promotion took place without this node. Its replicas stay closed until it rejoins.
    Fenced,
    /// The node has set its diverged data aside and is catching up.
    Rejoining,
}

/// One node's view of all sites. Information about other nodes is about a second old while they are reachable.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SiteStatus {
    /// This node's site.
    pub site: String,
    /// This node's role.
    pub role: SiteRole,
    /// The epoch of this node's data. It is 0 until the first promotion.
    pub epoch: u64,
    /// The site that has the voters of shard 0, if known. On a fenced node, the site that was promoted.
    pub active_site: Option<String>,
    /// Whether this node may acknowledge commands and reads.
    pub is_serving: bool,
    /// Whether the witness responds, or `None` without a witness.
    pub witness_reachable: Option<bool>,
    /// The time left on this node's lease in milliseconds, or `None` without a witness.
    pub lease_remaining_ms: Option<u64>,
    /// All nodes, including this one.
    pub nodes: BTreeMap<NodeId, SiteNode>,
    /// The shards whose leader is reachable.
    pub shards: BTreeMap<ShardId, ShardReplication>,
    /// The latest promotion that this node knows of.
    pub last_promotion: Option<PromotionReport>,
}

/// A node in a [`SiteStatus`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SiteNode {
    /// The node's site, or `None` if it has never reported one.
    pub site: Option<String>,
    /// The node's role, or `None` if it is unreachable.
    pub role: Option<SiteRole>,
}

/// A shard's replication to the standby, as its leader sees it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ShardReplication {
    /// The leader's site. Shards differ in it only during a switchover.
    pub site: String,
    /// The number of members at other sites. Without any, the lag is 0.
    pub standby_replicas: u64,
    /// The number of committed entries that the most advanced standby replica has not confirmed.
    pub lag_entries: u64,
    /// The age of the oldest such entry in milliseconds, or 0 if there is none.
    pub lag_ms: u64,
}

/// The options of a promotion.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct PromoteOptions {
    /// The operator's confirmation that the other site is down. It is required unless a witness can stop that site.
    pub confirm_down: bool,
    /// Whether to continue despite [`SiteError::LostLogs`], which can lose writes that this site had confirmed.
    pub accept_lost_logs: bool,
    /// Whether to estimate the report without changing anything. This needs no confirmation.
    pub dry_run: bool,
}

/// The outcome of a promotion.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PromotionReport {
    /// The promoted site.
    pub site: String,
    /// The new epoch.
    pub epoch: u64,
    /// When the promotion was decided, in Unix milliseconds.
    pub at_ms: u64,
    /// Whether the other site's leases had expired by then. Otherwise the operator confirmed that it was down.
    pub witnessed: bool,
    /// The nodes that took part.
    pub nodes: BTreeSet<NodeId>,
    /// The site's other nodes. They are fenced when they return, and can then rejoin.
    pub missing_nodes: BTreeSet<NodeId>,
    /// What each shard kept.
    pub shards: BTreeMap<ShardId, PromotedShard>,
}

/// What a promotion kept of one shard.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PromotedShard {
    /// The node with the most advanced replica.
    pub source: NodeId,
    /// The shard's new voters.
    pub voters: BTreeSet<NodeId>,
    /// The index of the last entry that was kept of the old site's log. Any later entry is lost.
    pub last_index: u64,
    /// The recovery point: the timestamp of the last command that was kept, in Unix milliseconds, or 0 without any.
    pub last_at_ms: u64,
    /// How many later entries the old site is known to have committed. This is a lower bound, because the site may have
    /// committed more after its last message to the standby or the witness.
    pub known_lost_entries: u64,
    /// Whether the source had rows of lost entries, as after an interrupted snapshot transfer. These rows were deleted,
    /// so the older values that they had replaced are missing too.
    pub rows_discarded: bool,
}

/// An error from a switchover, promotion or rejoin. Each of them can be repeated after any error.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SiteError {
    /// This node has no site.
    #[error("this node has no site configured")]
    NotConfigured,
    /// No node of the cluster is at the given site.
    #[error("the cluster has no node at site `{0}`")]
    UnknownSite(String),
    /// A promotion was refused because every shard is available.
    #[error("every shard is available, so there is nothing to recover: use a switchover, which loses no data")]
    ActiveSiteAvailable,
    /// A promotion needs [`PromoteOptions::confirm_down`] for the given reason.
    #[error("the other site cannot be stopped because {0}: make sure that it is down, and confirm that")]
    ConfirmationRequired(String),
    /// Too few of this site's nodes can take part in a promotion.
    #[error("a promotion needs {needed} nodes of this site, but only {available} can take part")]
    NoQuorum {
        /// The number of nodes that can take part.
        available: usize,
        /// A majority of the site's nodes.
        needed: usize,
    },
    /// No available node of this site has a usable replica of the shard.
    #[error("no available node of this site has a usable replica of shard {0}")]
    NoReplica(ShardId),
    /// Too few intact replicas take part in a promotion, which therefore needs [`PromoteOptions::accept_lost_logs`].
    #[error(
        "nodes {nodes:?} may have lost writes to shard {shard} that this site had confirmed, and too few intact nodes \
         take part: start the site's other nodes, or accept that loss with `--accept-lost-logs`"
    )]
    LostLogs {
        /// The first shard that is affected.
        shard: ShardId,
        /// The IDs of the nodes whose replica was damaged and has not caught up.
        nodes: Vec<u64>,
    },
    /// This node is fenced.
    #[error("this node is fenced because a promotion took place without it: rejoin it first")]
    Fenced,
    /// The operation did not finish, for the given reason.
    #[error("the operation did not finish ({0}): repeat it to resume")]
    Interrupted(String),
    /// A shard's membership could not be changed.
    #[error(transparent)]
    Membership(#[from] MembershipError),
}
