//! Decides when a learner may be promoted, and reports the progress of replicas that are catching up.

use std::collections::BTreeMap;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

use super::Inner;
use crate::raft::followers::Replication;
use crate::raft::frames::{CatchUpResponse, ChangeResponse, kind};
use crate::shard::Replica;
use crate::state_machine::ShardId;
use crate::status::CatchUpProgress;
use crate::transport::NodeId;

/// How long a learner waits to apply the leader's entries before it reports that it is behind.
const APPLY_TIMEOUT: Duration = Duration::from_secs(1);
/// The timeout for a learner's report, which includes the call to the application's hook.
const REPORT_TIMEOUT: Duration = Duration::from_secs(3);
/// How long progress that another node reported remains in this node's status.
const REPORT_LIFETIME: Duration = Duration::from_secs(3);

/// The progress that leaders recently reported to operations that are waiting on this node.
#[derive(Default)]
pub(super) struct Reports(Mutex<BTreeMap<(ShardId, NodeId), (Instant, CatchUpProgress)>>);

impl Reports {
    pub(super) fn record(&self, progress: CatchUpProgress) {
        let key = (progress.shard, progress.node);
        self.0.lock().insert(key, (Instant::now(), progress));
    }

    pub(super) fn forget(&self, shard: ShardId, node: NodeId) {
        self.0.lock().remove(&(shard, node));
    }
}

impl Inner {
    /// Checks that `learner` has applied the log and has nothing left to fetch outside Raft.
    pub(super) async fn may_promote(&self, replica: &Replica, learner: NodeId) -> Result<(), ChangeResponse> {
        let leader = replica.leader();
        if leader != Some(self.node) {
            return Err(ChangeResponse::NotLeader(leader));
        }
        let is_voter = replica.voter_sets().iter().any(|voters| voters.contains(&learner));
        if is_voter || !replica.members().contains_key(&learner) {
            return Ok(());
        }
        // A round trip to another site spans many entries, so only the learner's report counts there.
        let is_replicated = self.sites.is_remote(learner) || Replication::of(&replica.raft).is_caught_up(learner);
        if is_replicated {
            let index = replica.mark.borrow().index;
            let report: Option<CatchUpResponse> = self
                .ask_peer(learner, replica.shard, kind::CATCH_UP, &index, REPORT_TIMEOUT)
                .await;
            if let Some(CatchUpResponse { applied, missing_bytes }) = report {
                replica.links.followers.record_report(learner, applied, missing_bytes);
                if missing_bytes == Some(0) {
                    return Ok(());
                }
            }
        }
        let progress = replica
            .catch_ups()
            .into_iter()
            .find(|progress| progress.node == learner);
        Err(progress.map_or(ChangeResponse::NotLeader(leader), ChangeResponse::CatchingUp))
    }

    /// Reports what the local replica lacks once it has applied the log up to `index`.
    pub(super) async fn catch_up_here(&self, shard: ShardId, index: u64) -> Option<CatchUpResponse> {
        let replica = self.replica(shard)?;
        // An older state may not list everything that has to be fetched.
        let is_current = replica.wait_applied(index, Instant::now() + APPLY_TIMEOUT).await;
        let missing_bytes = match self.service.catch_up() {
            _ if !is_current => None,
            Some(hook) => Some(hook.missing_bytes(shard).await),
            None => Some(0),
        };
        let applied = replica.mark.borrow().index;
        Some(CatchUpResponse { applied, missing_bytes })
    }

    /// Asks the leaders of all shards which replicas are catching up.
    pub(super) async fn poll_catch_ups(&self) -> Vec<CatchUpProgress> {
        let hosted = self.all_hosted().await;
        let all: Vec<_> = hosted.into_values().flat_map(|hosted| hosted.catching_up).collect();
        for &progress in &all {
            self.catch_up_reports.record(progress);
        }
        all
    }

    /// Returns the progress that this node knows without asking: that of the shards that it leads, and recent reports.
    pub(super) fn known_catch_ups(&self) -> Vec<CatchUpProgress> {
        let mut all = {
            let mut reports = self.catch_up_reports.0.lock();
            reports.retain(|_, (at, _)| at.elapsed() < REPORT_LIFETIME);
            let reports = reports.iter().map(|(key, (_, progress))| (*key, *progress));
            reports.collect::<BTreeMap<_, _>>()
        };
        for progress in self.replicas().iter().flat_map(|replica| self.catch_ups_of(replica)) {
            all.insert((progress.shard, progress.node), progress);
        }
        all.into_values().collect()
    }
}
