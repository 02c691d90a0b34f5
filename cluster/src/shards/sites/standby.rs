//! The leader's side of standby replicas: it keeps them learners, measures their lag, and retains the log for them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;

use super::{INTERVAL, RPC_TIMEOUT};
use crate::error::InitError;
use crate::raft::frames::ChangeResponse;
use crate::raft::log::timestamp_of;
use crate::shard::Replica;
use crate::shards::{Inner, RETRY, Shards};
use crate::sites::ShardReplication;
use crate::sites::messages::Request;
use crate::sites::plan::is_majority;
use crate::sites::state::SiteState;
use crate::state_machine::ShardId;
use crate::status::{CatchUpPhase, CatchUpProgress};
use crate::transport::{NodeId, PeerAddress};

/// How long the log is retained for a silent standby replica, so that a short outage needs no snapshot over the WAN.
const RETAIN_FOR: Duration = Duration::from_secs(15 * 60);

impl Shards {
    /// Returns whether another site could be promoted. A site that a promotion has left behind cannot, until it rejoins.
    pub fn has_standby(&self) -> bool {
        let inner = &self.inner;
        let is_sole_site = inner.site_state(|state| {
            let promoted = state.newest_plan().map(|plan| plan.report.site.as_str());
            state.is_sole_site && state.closed().is_none() && promoted == inner.sites.name()
        });
        !is_sole_site && inner.all_nodes().into_iter().any(|node| inner.is_standby(node))
    }

    /// Waits until the shard's committed entry at `index` would survive any promotion. Returns `false` after
    /// `timeout`, and `true` at once if there is no [standby](Self::has_standby). Any node can call this.
    pub fn wait_for_standby(&self, shard: ShardId, index: u64, timeout: Duration) -> BoxFuture<'_, bool> {
        Box::pin(async move {
            let inner = &self.inner;
            if !self.has_standby() {
                return true;
            }
            let request = Request::IsOnStandby(inner.site_state(SiteState::epoch), shard, index);
            let poll = async {
                loop {
                    let leader = inner.ask(shard, None, 0).into_iter().collect();
                    let response: BTreeMap<NodeId, bool> = inner.ask_sites(&leader, &request, RPC_TIMEOUT).await;
                    if response.into_values().any(|is_there| is_there) {
                        return;
                    }
                    tokio::time::sleep(RETRY).await;
                }
            };
            tokio::time::timeout(timeout, poll).await.is_ok()
        })
    }
}

pub(super) async fn measure(inner: Arc<Inner>) {
    loop {
        tokio::time::sleep(INTERVAL).await;
        let mut led = BTreeMap::new();
        for replica in inner.replicas() {
            inner.retain_log(&replica);
            if replica.leader() == Some(inner.node) {
                led.insert(replica.shard, inner.replication(&replica).await);
            }
        }
        *inner.sites.led.lock() = led;
    }
}

impl Inner {
    /// Returns the voters of a new cluster of `nodes`, which are those at this node's site.
    pub(in crate::shards) async fn initial_voters(
        &self,
        nodes: &BTreeMap<NodeId, PeerAddress>,
    ) -> Result<BTreeMap<NodeId, PeerAddress>, InitError> {
        let mut voters = nodes.clone();
        if self.sites.config.is_some() {
            for &node in nodes.keys() {
                let silent = || InitError::Unreachable(node, "it did not report its site".into());
                self.exchange_heartbeats(node).await.ok_or_else(silent)?;
            }
            voters.retain(|&node, _| !self.sites.is_remote(node));
        }
        Ok(voters)
    }

    /// Checks that a learner has caught up and may become a voter. If it stays a learner, its addition is complete.
    pub(in crate::shards) async fn may_vote(&self, replica: &Replica, learner: NodeId) -> Result<(), ChangeResponse> {
        let has_sites = self.sites.config.is_some();
        if has_sites && self.exchange_heartbeats(learner).await.is_none() {
            return Err(ChangeResponse::Failed(format!(
                "node {learner} did not report its site"
            )));
        }
        self.may_promote_early(replica, learner).await?;
        if has_sites && !replica.voter_sets().iter().all(|voters| voters.contains(&self.node)) {
            return Err(ChangeResponse::Failed("a switchover is in progress".into()));
        }
        match self.stays_learner(replica, learner) {
            true => Err(ChangeResponse::Done),
            false => Ok(()),
        }
    }

    /// Returns the replicas that are catching up. Those that stay learners count only while they receive a snapshot.
    pub(in crate::shards) fn catch_ups_of(&self, replica: &Replica) -> Vec<CatchUpProgress> {
        use CatchUpPhase::{Install, Rows, Snapshot};
        let mut all = replica.catch_ups();
        all.retain(|it| !self.stays_learner(replica, it.node) || matches!(it.phase, Rows | Snapshot | Install));
        all
    }

    /// Returns whether `node` is at another site, and can take part in a promotion of that site.
    fn is_standby(&self, node: NodeId) -> bool {
        self.sites.is_remote(node) && !self.is_non_voting(node)
    }

    fn standby_members(&self, replica: &Replica) -> BTreeSet<NodeId> {
        let members = replica.members().into_keys();
        members.filter(|&node| self.is_standby(node)).collect()
    }

    pub(super) fn is_on_standby(&self, shard: ShardId, index: u64) -> bool {
        self.replica(shard).is_some_and(|replica| {
            let status = replica.status();
            let has_entry = |node: &NodeId| status.peers.get(node).is_some_and(|peer| peer.matched >= index);
            // A promotion needs a majority of the site, and any one replica of the shard.
            let members = self.standby_members(&replica);
            let survives =
                |site: &BTreeSet<NodeId>| is_majority(site, has_entry) || site.intersection(&members).all(has_entry);
            status.applied_index >= index && !members.is_empty() && self.nodes_by_site().values().all(survives)
        })
    }

    /// Returns the last report of each standby replica: its age, the applied index, and that entry's timestamp.
    fn standby_reports(&self, replica: &Replica) -> Vec<(Duration, u64, u64)> {
        let (members, epoch) = (self.standby_members(replica), self.site_state(SiteState::epoch));
        let heard = self.sites.heard.lock();
        let reports = members.iter().filter_map(|node| {
            let (at, heartbeat) = heard.peers.get(node)?;
            let (applied, at_ms) = heartbeat.applied.get(&replica.shard)?;
            (heartbeat.record.epoch == epoch).then(|| (at.elapsed(), applied.index, *at_ms))
        });
        reports.collect()
    }

    /// Every voter retains the log, because any of them may be the leader when the standby returns.
    fn retain_log(&self, replica: &Replica) {
        let status = replica.status();
        let reports = self.standby_reports(replica).into_iter();
        let useful = reports.filter(|&(age, index, _)| age < RETAIN_FOR && index >= status.purged_index);
        let needed = useful.map(|(_, index, _)| index).min();
        *replica.links.followers.standby_hold.lock() = needed.filter(|_| status.voters.contains(&self.node));
    }

    async fn replication(&self, replica: &Replica) -> ShardReplication {
        let (members, status) = (self.standby_members(replica), replica.status());
        // A new leader has no replication progress yet, but it has the heartbeats.
        let reports = self.standby_reports(replica).into_iter();
        let (reported, reported_at_ms) = reports
            .map(|(_, index, at_ms)| (index, at_ms))
            .max()
            .unwrap_or_default();
        let matched = members
            .iter()
            .map(|node| status.peers.get(node).map_or(0, |peer| peer.matched));
        let confirmed = matched
            .max()
            .map_or(status.applied_index, |matched| matched.max(reported));
        let lag_entries = status.applied_index.saturating_sub(confirmed);
        let mut lag_ms = 0;
        if let Some(log) = replica.log.upgrade().filter(|_| lag_entries > 0) {
            let missing = confirmed.max(status.purged_index) + 1..=status.applied_index;
            let oldest = self.blocking.run(move || timestamp_of(&*log, missing)).await;
            let now_ms = replica.clock.now_ms();
            if let Ok(Ok(Some(at_ms))) = oldest {
                lag_ms = now_ms.saturating_sub(at_ms);
            }
            if confirmed < status.purged_index {
                // The oldest missing entry is gone, so its age is estimated.
                lag_ms = lag_ms.max(match reported_at_ms {
                    0 => self.sites.started.elapsed().as_millis() as u64,
                    at_ms => now_ms.saturating_sub(at_ms),
                });
            }
        }
        ShardReplication {
            site: self.sites.name().unwrap_or_default().to_owned(),
            standby_replicas: members.len() as u64,
            lag_entries,
            lag_ms,
        }
    }
}
