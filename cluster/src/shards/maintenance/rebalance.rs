//! Collects the load of all shards and transfers leadership safely. The application decides which leaders to move.

use std::collections::BTreeMap;
use std::sync::atomic::Ordering;
use std::time::Duration;

use futures::future::{BoxFuture, join_all};
use tokio::time::Instant;

use crate::limits::SLOW_FLUSH;
use crate::load::{LoadSurvey, ReplicaReport, UnfitToLead};
use crate::raft::frames::{FlushesResponse, kind};
use crate::shard::{Replica, TransferReason};
use crate::shards::{Inner, LEADERSHIP_TRANSFER_TIMEOUT, Shards};
use crate::state_machine::ShardId;
use crate::transport::NodeId;

/// After a node steps down as a shard's leader because its disk is slow, rebalancing does not make it the leader again
/// for this long. The period is long because the disk may be slow only under a leader's load.
const SLOW_DISK_EXCLUSION: Duration = Duration::from_secs(600);
/// How far a successor may lag. The shard is unavailable until its new leader has applied the whole log.
const LAG_MAX: Duration = Duration::from_millis(250);
const RPC_TIMEOUT: Duration = Duration::from_secs(1);

impl Shards {
    /// Asks every node for the load of its replicas and their fitness to lead. Waits at most a second.
    pub fn survey_load(&self) -> BoxFuture<'_, LoadSurvey> {
        Box::pin(async move {
            let inner = &self.inner;
            let Some(known) = inner.identity.get() else {
                return LoadSurvey::default();
            };
            let asked = known.nodes.into_keys().map(|node| async move {
                let reports = match node == inner.node {
                    true => Some(inner.load_reports()),
                    false => inner.ask_peer(node, ShardId(0), kind::LOAD, &(), RPC_TIMEOUT).await,
                };
                (node, reports)
            });
            let mut survey = LoadSurvey {
                shards: known.shards,
                ..LoadSurvey::default()
            };
            for (node, reports) in join_all(asked).await {
                match reports {
                    Some(reports) => _ = survey.nodes.insert(node, reports),
                    None => _ = survey.unreachable.insert(node),
                }
            }
            survey
        })
    }

    /// Returns each shard's recent commands per second, or 0 if no replica responds. Other nodes are asked only if this
    /// node lacks a replica.
    pub async fn shard_loads(&self) -> BTreeMap<ShardId, u64> {
        let replicas = self.inner.replicas();
        if replicas.len() == self.all_shards().len() {
            return replicas.iter().map(|replica| (replica.shard, replica.load())).collect();
        }
        drop(replicas);
        let survey = self.survey_load().await;
        let load = |shard: ShardId| survey.replicas(shard).map(|(_, report)| report.load).max();
        survey
            .shards
            .iter()
            .map(|&shard| (shard, load(shard).unwrap_or(0)))
            .collect()
    }

    /// Transfers the leadership of `shard` from this node to the voter `to`, if that is harmless right now.
    ///
    /// `objection` returns the caller's reason to keep the leadership, if it has one. It is called last, while
    /// [`Self::hold_leadership`] already refuses new holds.
    ///
    /// # Errors
    ///
    /// Returns the reason if this node does not lead the shard, `to` is lagging or unfit to lead, a side effect is in
    /// progress, the caller objects, or the transfer times out.
    pub fn rebalance_leader<'a>(
        &'a self,
        shard: ShardId,
        to: NodeId,
        objection: &'a (dyn Fn() -> Option<&'static str> + Sync),
    ) -> BoxFuture<'a, Result<(), &'static str>> {
        Box::pin(async move {
            let inner = &self.inner;
            let replica = inner.replica(shard).ok_or("this node has no replica")?;
            if !inner.may_lead(to, &replica).await {
                return Err("the target is lagging or unfit to lead");
            }
            // Rebalancing can wait for a later round, so it never interrupts a side effect.
            let _handover = replica.handover.begin().await.ok_or("a side effect is in progress")?;
            // That wait can take seconds, in which the target may have started to drain.
            let answer: Option<FlushesResponse> = inner.ask_peer(to, shard, kind::FLUSHES, &(), RPC_TIMEOUT).await;
            if !answer.is_some_and(is_fit_to_lead) || !inner.leads(&replica) {
                return Err("the leader or the target changed its state");
            }
            objection().map_or(Ok(()), Err)?;
            let deadline = Instant::now() + LEADERSHIP_TRANSFER_TIMEOUT;
            if !replica
                .transfer_leadership(to, TransferReason::Rebalance, deadline)
                .await
            {
                return Err("the target did not take over in time");
            }
            *replica.rebalanced_at.lock() = Some(Instant::now());
            Ok(())
        })
    }
}

impl Inner {
    /// Returns this node's part of a [`LoadSurvey`].
    pub(crate) fn load_reports(&self) -> BTreeMap<ShardId, ReplicaReport> {
        let reports = self.replicas().into_iter().map(|replica| {
            let term = replica.leadership.borrow().term;
            let applied_at_ms = replica.mark.borrow().at_ms;
            let rebalanced_at = *replica.rebalanced_at.lock();
            let report = ReplicaReport {
                leader_term: self.leads(&replica).then_some(term),
                voters: replica.voter_sets().into_iter().flatten().collect(),
                load: replica.load(),
                applied_at_ms,
                unfit: self.unfit_to_lead(replica.shard),
                rebalanced_ms_ago: rebalanced_at.map(|at| at.elapsed().as_millis() as u64),
            };
            (replica.shard, report)
        });
        reports.collect()
    }

    fn unfit_to_lead(&self, shard: ShardId) -> Option<UnfitToLead> {
        if self.leaves.load(Ordering::Relaxed) {
            Some(UnfitToLead::Draining)
        } else if self.disk_low.load(Ordering::Relaxed) {
            Some(UnfitToLead::LowDisk)
        } else if self.clock.is_skewed() {
            Some(UnfitToLead::ClockSkew)
        } else if self.flushes(shard).is_some_and(is_fit_to_lead) {
            None
        } else {
            Some(UnfitToLead::SlowDisk)
        }
    }

    /// Returns whether `node` responds, has caught up and is fit to lead the shard of `replica`.
    async fn may_lead(&self, node: NodeId, replica: &Replica) -> bool {
        let (shard, applied) = (replica.shard, replica.mark.borrow().index);
        tokio::time::sleep(LAG_MAX).await;
        let answer: Option<FlushesResponse> = self.ask_peer(node, shard, kind::FLUSHES, &(), RPC_TIMEOUT).await;
        answer.is_some_and(|answer| answer.applied >= applied && is_fit_to_lead(answer))
    }
}

/// Returns whether a voter is a suitable leader for a shard. It must have a fast disk with enough space and must not be
/// draining. It also must not have stepped down because of a slow disk within [`SLOW_DISK_EXCLUSION`].
fn is_fit_to_lead(answer: FlushesResponse) -> bool {
    let is_fast = answer
        .took_ms
        .is_none_or(|took_ms| u128::from(took_ms) <= SLOW_FLUSH.as_millis());
    let is_excluded = answer
        .stepped_down_ms_ago
        .is_some_and(|ago_ms| u128::from(ago_ms) < SLOW_DISK_EXCLUSION.as_millis());
    answer.can_lead && is_fast && !is_excluded
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn slow_disk_step_down_excludes_a_node_only_for_a_while() {
        let is_fit = |took_ms, stepped_down_ms_ago| {
            is_fit_to_lead(FlushesResponse {
                took_ms: Some(took_ms),
                can_lead: true,
                stepped_down_ms_ago,
                applied: 0,
            })
        };
        assert!(is_fit(5, None));
        assert!(!is_fit(5, Some(599_999)));
        assert!(is_fit(5, Some(600_000)));
        assert!(!is_fit(300, Some(600_000)), "the disk is still slow");
    }
}
