//! Decides which nodes hold which shards.
//!
//! Every node holds shard 0, which stores the cluster metadata. Each other shard is held by only some nodes, so adding nodes adds capacity.
//! Non-voting nodes hold every shard, and are not counted.
//!
//! ```text
//!   adding a replica:     state copied from the leader ──► open ──► learner ──► voter
//!   removing a replica:   leaves the membership ──► closed ──► rows, state and log deleted; its vote is kept
//! ```
//!
//! One node inspects the current placement and takes one step at a time ([`Placer`]). It keeps no durable state, so any node can take over.

mod plan;

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::Arc;
use std::time::Duration;

use futures::future::{BoxFuture, join_all};
use tokio::time::Instant;

pub use self::plan::Step;
use self::plan::{Node, next_step};
use crate::environment::Resync;
use crate::error::{MembershipError, StartError};
use crate::raft::frames::{ChangeFrame, HostedShardsResponse, LedShard, PlacementFrame, kind};
use crate::shard::Replica;
use crate::shards::{CHANGE_TIMEOUT, Inner, RETRY, Shards};
use crate::state_machine::ShardId;
use crate::storage::flushed;
use crate::transport::NodeId;

/// The cluster metadata shard, which has a replica on every node.
const EVERYWHERE: ShardId = ShardId(0);
/// The timeout for a node to report the shards that it hosts.
const RPC_TIMEOUT: Duration = Duration::from_secs(1);
/// The timeout for a node to close a replica or to start creating one.
const PLACEMENT_TIMEOUT: Duration = Duration::from_secs(10);

/// The desired distribution of shard replicas across nodes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PlacementPolicy {
    /// The number of replicas per shard at each site. If a site has fewer nodes, each of them hosts every shard.
    pub replicas: usize,
    /// The availability zone of each node. A shard's replicas are spread across zones as evenly as possible.
    pub zones: BTreeMap<NodeId, String>,
    /// The nodes that are being decommissioned. Their replicas are moved to other nodes.
    pub leaving: BTreeSet<NodeId>,
}

/// A controller that moves shard replicas between nodes, one step at a time, to satisfy a [`PlacementPolicy`].
pub struct Placer {
    shards: Shards,
    replace_after: Duration,
    /// The unresponsive nodes, each with the time at which it was first found unresponsive.
    silent: BTreeMap<NodeId, Instant>,
}

impl Placer {
    /// Creates a placer that replaces a node's replicas once the node has been unresponsive for `replace_after`.
    pub fn new(shards: Shards, replace_after: Duration) -> Self {
        Self {
            shards,
            replace_after,
            silent: BTreeMap::new(),
        }
    }

    /// Adds or removes one replica to move toward the `wanted` placement, and returns the step taken.
    ///
    /// Returns `None` if no step is needed or none is currently possible. Only one node should call this at a time.
    /// Concurrent placers are safe, but may undo each other's work.
    ///
    /// # Errors
    ///
    /// Returns an error if the step cannot be completed, for example because a node or leader is unreachable or the
    /// quorum would be at risk. The next call resumes the step.
    pub fn step<'a>(&'a mut self, wanted: &'a PlacementPolicy) -> BoxFuture<'a, Result<Option<Step>, MembershipError>> {
        Box::pin(async move {
            let inner = &self.shards.inner;
            let mut known = inner.identity.get().ok_or(MembershipError::Stopped)?;
            let mut held = inner.all_hosted().await;
            known.nodes.retain(|_, address| !address.is_non_voting());
            held.retain(|node, _| known.nodes.contains_key(node));
            self.silent
                .retain(|node, _| known.nodes.contains_key(node) && !held.contains_key(node));
            for &silent in known.nodes.keys().filter(|node| !held.contains_key(node)) {
                self.silent.entry(silent).or_insert_with(Instant::now);
            }
            let is_gone = |node: &NodeId| {
                let since = self.silent.get(node);
                since.is_some_and(|since| since.elapsed() >= self.replace_after)
            };
            let may_hold = known
                .nodes
                .keys()
                .filter(|node| !wanted.leaving.contains(node) && !is_gone(node));
            let nodes = may_hold.map(|node| {
                let zone = wanted.zones.get(node).cloned().unwrap_or_default();
                let answers = held.contains_key(node);
                (*node, Node { zone, answers })
            });
            let led = led(&held);
            let sites = inner.nodes_by_site();
            let step = match unfinished(&held, &led, |node| inner.site_of(node)) {
                Some(step) => Some(step),
                // Without a report from every shard's leader, the replicas per node would be undercounted.
                None if led.len() < known.shards.len() => None,
                // Some nodes have yet to report their site.
                None if sites.len() > 1 && sites.contains_key(&None) => None,
                None => sites.values().find_map(|site| {
                    let placed = led.iter().filter(|(shard, _)| **shard != EVERYWHERE);
                    let placed = placed.map(|(shard, (_, led))| {
                        let is_standby = led.voters.is_disjoint(site);
                        (*shard, site & if is_standby { &led.learners } else { &led.voters })
                    });
                    let nodes = nodes.clone().filter(|(node, _)| site.contains(node));
                    next_step(&nodes.collect(), &wanted.leaving, &placed.collect(), wanted.replicas)
                }),
            };
            match step {
                Some(Step::Add(shard, node)) => {
                    let address = known.nodes.get(&node).ok_or(MembershipError::UnknownNode(node))?;
                    inner.place(shard, node, PlacementFrame::Hold).await?;
                    inner.add_member(shard, node, address).await?;
                }
                Some(Step::Remove(shard, node)) => {
                    inner.change(shard, ChangeFrame::Remove(node)).await?;
                    // An unresponsive node releases the replica later, when `unfinished` finds that it is no longer a
                    // member.
                    if held.contains_key(&node) {
                        inner.place(shard, node, PlacementFrame::Release).await?;
                    }
                }
                None => {}
            }
            Ok(step)
        })
    }
}

/// Returns the step that completes an interrupted move of a replica, if any.
///
/// An interrupted move leaves a voter without a replica, a learner that was never promoted, or a replica on a node that
/// is not a member.
fn unfinished(
    held: &BTreeMap<NodeId, HostedShardsResponse>,
    led: &BTreeMap<ShardId, (NodeId, LedShard)>,
    site_of: impl Fn(NodeId) -> Option<String>,
) -> Option<Step> {
    let holds = |node: &NodeId, shard| held.get(node).is_some_and(|held| held.shards.contains(&shard));
    for (&shard, (leader, members)) in led.iter().filter(|(shard, _)| **shard != EVERYWHERE) {
        let lacks = |node: &&NodeId| held.contains_key(node) && !holds(node, shard);
        let should_vote = |node: &NodeId| held.contains_key(node) && site_of(*node) == site_of(*leader);
        let learns = members.learners.iter().find(|node| should_vote(node) || lacks(node));
        if let Some(node) = members.voters.iter().find(lacks).or(learns) {
            return Some(Step::Add(shard, *node));
        }
        if let Some(node) = held.keys().find(|node| holds(node, shard) && !members.has(**node)) {
            return Some(Step::Remove(shard, *node));
        }
    }
    None
}

/// Returns each shard's leader and members from the nodes' reports. If two nodes claim to lead a shard, the higher term
/// wins.
pub(crate) fn led(held: &BTreeMap<NodeId, HostedShardsResponse>) -> BTreeMap<ShardId, (NodeId, LedShard)> {
    let mut all: BTreeMap<ShardId, (NodeId, LedShard)> = BTreeMap::new();
    for (&node, held) in held {
        for (&shard, led) in &held.led {
            if all.get(&shard).is_none_or(|(_, known)| known.term < led.term) {
                all.insert(shard, (node, led.clone()));
            }
        }
    }
    all
}

impl Inner {
    /// Returns the shards that this node hosts and leads.
    pub(crate) fn held(&self) -> HostedShardsResponse {
        let leads = self.replicas().into_iter().filter(|replica| self.leads(replica));
        let led = leads.map(|replica| {
            let voters: BTreeSet<NodeId> = replica.voter_sets().into_iter().flatten().collect();
            let members = replica.members().into_keys();
            let learners = members.filter(|node| !voters.contains(node)).collect();
            let term = replica.leadership.borrow().term;
            (replica.shard, LedShard { term, voters, learners })
        });
        HostedShardsResponse {
            led: led.collect(),
            catching_up: self
                .replicas()
                .iter()
                .flat_map(|replica| self.catch_ups_of(replica))
                .collect(),
            shards: self
                .identity
                .get()
                .map(|known| known.held().collect())
                .unwrap_or_default(),
        }
    }

    /// Asks every node, including this one, which shards it hosts and which it leads. Nodes that do not respond are
    /// omitted.
    pub(crate) async fn all_hosted(&self) -> BTreeMap<NodeId, HostedShardsResponse> {
        let reported = self.versions.reported_versions().into_keys();
        let asked = reported.map(|node| async move {
            if node == self.node {
                return Some((node, self.held()));
            }
            let held = self
                .ask_peer(node, EVERYWHERE, kind::HOSTED_SHARDS, &(), RPC_TIMEOUT)
                .await?;
            Some((node, held))
        });
        join_all(asked).await.into_iter().flatten().collect()
    }

    /// Returns whether this node is a member of the shard and has an open replica of it.
    pub(crate) fn is_here(&self, shard: ShardId) -> bool {
        self.replica(shard).is_some_and(|replica| replica.is_member())
    }

    /// Returns the shards that this node does not host, including those that it is still joining.
    pub(crate) fn remote_shards(&self) -> BTreeSet<ShardId> {
        let mut shards = self.identity.get().map(|known| known.shards).unwrap_or_default();
        let closed = self.closed.lock();
        shards.retain(|shard| !closed.contains_key(shard) && !self.is_here(*shard));
        shards
    }

    /// Refreshes the known leaders of the shards that this node does not host, so that client requests can be forwarded
    /// to them.
    pub(crate) async fn learn_leaders_elsewhere(&self) {
        let remote_shards = self.remote_shards();
        if remote_shards.is_empty() {
            return;
        }
        let led = led(&self.all_hosted().await);
        for shard in remote_shards {
            self.is_led_by(shard, led.get(&shard).map(|(leader, _)| *leader)).await;
        }
    }

    /// Asks `node` to create or delete its replica of `shard`, retrying until it succeeds or makes no progress for a
    /// while.
    async fn place(
        self: &Arc<Self>,
        shard: ShardId,
        node: NodeId,
        what: PlacementFrame,
    ) -> Result<(), MembershipError> {
        let mut deadline = Instant::now() + CHANGE_TIMEOUT;
        loop {
            let answer = match node == self.node {
                true => Some(self.place_here(shard, what).await),
                false => {
                    self.ask_peer(node, shard, kind::PLACEMENT, &what, PLACEMENT_TIMEOUT)
                        .await
                }
            };
            let why = match answer {
                Some(Ok(())) => return Ok(()),
                Some(Err(why)) => why,
                None => "no response".to_owned(),
            };
            if self.stop.is_cancelled() {
                return Err(MembershipError::Stopped);
            }
            if Instant::now() >= deadline {
                let mut all = self.poll_catch_ups().await.into_iter();
                let progress = all.find(|progress| (progress.shard, progress.node) == (shard, node));
                deadline =
                    Instant::now() + progress.map_or(Duration::ZERO, |progress| progress.time_left(CHANGE_TIMEOUT));
            }
            if Instant::now() >= deadline {
                return Err(MembershipError::Timeout(shard, format!("node {node}: {why}")));
            }
            tokio::time::sleep(RETRY).await;
        }
    }

    pub(crate) async fn place_here(self: &Arc<Self>, shard: ShardId, what: PlacementFrame) -> Result<(), String> {
        match what {
            PlacementFrame::Hold => self.hold(shard),
            PlacementFrame::Release => self.release(shard).await,
        }
    }

    fn hold(self: &Arc<Self>, shard: ShardId) -> Result<(), String> {
        if self.replica(shard).is_some() {
            return Ok(());
        }
        if !self.resyncs.begin(shard) {
            return Err("the node's replica of the shard is still being built or deleted".to_owned());
        }
        let held = self.identity.change(|known| known.remote_shards.remove(&shard));
        self.resyncs.end(shard);
        if let Some(true) = held.map_err(|error| error.to_string())? {
            tracing::info!(%shard, "creating a local replica of the shard");
            self.spawn_resync(shard);
        }
        Err("the replica is not open yet".to_owned())
    }

    async fn release(self: &Arc<Self>, shard: ShardId) -> Result<(), String> {
        let known = self.identity.get();
        if shard == EVERYWHERE || known.is_none_or(|known| known.remote_shards.contains(&shard)) {
            return Ok(());
        }
        // The requester's view of the membership may be stale.
        let leader = match led(&self.all_hosted().await).remove(&shard) {
            Some((leader, members)) if !members.has(self.node) => leader,
            Some(_) => return Err("cannot delete the replica: the node is still a member of the shard".to_owned()),
            None => {
                return Err(
                    "cannot delete the replica: the shard's member list could not be obtained from a leader".to_owned(),
                );
            }
        };
        if !self.resyncs.begin(shard) {
            return Err("the node's replica of the shard is still being built or deleted".to_owned());
        }
        // Persist the decision first, so that the next start finds a removal that a crash has interrupted.
        if let Err(error) = self.identity.change(|known| known.remote_shards.insert(shard)) {
            self.resyncs.end(shard);
            return Err(error.to_string());
        }
        tracing::info!(%shard, "deleting the local replica of a shard that is placed on other nodes");
        self.closed.lock().remove(&shard);
        let replica = self.replica(shard);
        if let Some(replica) = &replica {
            self.shut(replica).await;
        }
        self.is_led_by(shard, Some(leader)).await;
        let inner = self.clone();
        self.spawn_maintenance(async move {
            if let Some(replica) = replica {
                replica.until_unused().await;
            }
            // On a slow disk, the closing log holds its lock for a while longer. A replica that was deleted only in part
            // could not be created again before a restart.
            let until = Instant::now() + CHANGE_TIMEOUT;
            while let Err(error) = inner.empty(shard).await {
                if Instant::now() >= until {
                    tracing::warn!(%shard, %error, "failed to delete the replica's data; will retry after the next start");
                    break;
                }
                tokio::time::sleep(RETRY).await;
            }
            inner.resyncs.end(shard);
        });
        Ok(())
    }

    /// Deletes any remaining data of a shard that the identity lists as remote, or holds the shard again if that data is
    /// still a usable replica. The caller opens it, and the placer releases it if the shard does not need it.
    ///
    /// The identity alone must not delete a replica, because its copy does not record what version 1.0.0 has changed.
    pub(crate) async fn settle_release(&self, shard: ShardId) -> Result<(), StartError> {
        self.leaderships.lock().entry(shard).or_default();
        // A running node may be deleting or building the replica.
        if !self.resyncs.begin(shard) {
            return Ok(());
        }
        let settled = self.hold_or_empty(shard).await;
        self.resyncs.end(shard);
        Ok(settled?)
    }

    async fn hold_or_empty(&self, shard: ShardId) -> io::Result<()> {
        let (open_log, open_snapshots) = (self.opening.log.clone(), self.opening.snapshots.clone());
        let snapshots = self.blocking.run(move || open_snapshots(shard)).await??;
        if snapshots.is_resync_pending()?.is_some() {
            return Ok(());
        }
        // A deletion begins with the snapshots. Without one, any rows may be gone, and only a complete log rebuilds them.
        if snapshots.newest()?.is_none() {
            let state = self.blocking.run(move || open_log(shard)?.state()).await??;
            if state.last.is_none() || state.purged.is_some() {
                return self.empty(shard).await;
            }
            let rows = self.rows.clone();
            self.blocking.run(move || rows.clear(shard)).await??;
        }
        tracing::info!(%shard, "keeping a replica that is listed as released, but was not deleted");
        self.identity.change(|known| known.remote_shards.remove(&shard))?;
        Ok(())
    }

    /// Deletes all of a replica's data except its Raft vote. The replica must then be rebuilt from the leader before it
    /// can reopen.
    async fn empty(&self, shard: ShardId) -> io::Result<()> {
        let _nothing_opens = self.opening.open_lock.lock().await;
        let (open_log, open_snapshots) = (self.opening.log.clone(), self.opening.snapshots.clone());
        let rows = self.rows.clone();
        let remove = move || {
            let snapshots = open_snapshots(shard)?;
            snapshots.remove_all()?;
            rows.clear(shard)?;
            let log = open_log(shard)?;
            if let Some(last) = log.state()?.last {
                // A purge keeps the newest file, and no later compaction would remove its entries.
                log.begin_file()?;
                flushed(|done| log.purge(last, done))?;
            }
            snapshots.mark_resync_pending(Resync::StateAndRows)
        };
        self.blocking.run(remove).await??;
        // Creating a new state machine resets the state that it shares with readers.
        drop((self.opening.factory)(shard));
        Ok(())
    }
}

impl Replica {
    /// Waits until openraft has released a stopped replica's storage. Until then, openraft may still write rows and
    /// snapshots.
    pub(crate) async fn until_unused(self: Arc<Self>) {
        let in_use = self.in_use();
        drop(self);
        while in_use.strong_count() > 0 {
            tokio::time::sleep(RETRY).await;
        }
    }
}
