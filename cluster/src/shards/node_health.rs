//! Asks every node for its condition, so that any node can say which ones are down, behind or being repaired.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::Ordering;
use std::time::Duration;

use futures::future::{BoxFuture, join_all};
use serde::{Deserialize, Serialize};
use tokio::time::{Instant, sleep_until};

use super::{Inner, Shards};
use crate::raft::frames::kind;
use crate::state_machine::ShardId;
use crate::status::{NodeHealth, NodeState, ShardStatus};
use crate::transport::NodeId;
use crate::version::FIRST;

const RPC_TIMEOUT: Duration = Duration::from_secs(1);
/// The shortest time between the starts of two surveys.
const SURVEY_INTERVAL: Duration = Duration::from_millis(500);
/// The most log entries by which a healthy replica trails another. It allows for reports that are not simultaneous.
const LAG_MAX: u64 = 1_000;
/// The reason that a node is repairing, if it has lost its data directory or a whole log.
const NO_DATA: &str = "no data";

/// What a node knows about its own condition.
#[derive(Default, Serialize, Deserialize)]
pub(super) struct HealthReport {
    replicas: BTreeMap<ShardId, ReplicaHealth>,
    repairing: BTreeSet<ShardId>,
    /// The replicas on any node that this node knows to be catching up.
    catching_up: BTreeSet<(ShardId, NodeId)>,
    is_disk_low: bool,
}

#[derive(Default, Serialize, Deserialize)]
struct ReplicaHealth {
    applied: u64,
    /// Why the replica is closed. It is text, so that a newer build can add reasons.
    closed: Option<String>,
    is_stalled: bool,
    lacks_leader: bool,
}

/// A node's report, or its state if it has sent none.
type Response = Result<HealthReport, NodeState>;

type Survey = BTreeMap<NodeId, NodeHealth>;

/// The latest survey and its start. Callers share surveys, so that the load on peers does not grow with their number.
#[derive(Default)]
pub(super) struct SharedSurvey(tokio::sync::Mutex<Option<(Instant, Survey)>>);

impl SharedSurvey {
    /// Returns a survey that started after this call, so it is never stale. Runs `survey` unless another caller ran one.
    async fn next(&self, survey: impl Future<Output = Survey>) -> Survey {
        let asked = Instant::now();
        let mut latest = self.0.lock().await;
        if let Some((started, result)) = &*latest {
            if *started > asked {
                return result.clone();
            }
            sleep_until(*started + SURVEY_INTERVAL).await;
        }
        let started = Instant::now();
        let result = survey.await;
        *latest = Some((started, result.clone()));
        result
    }
}

impl Shards {
    /// Asks every node for its condition. It needs no quorum. Concurrent calls share a survey, which takes at most two
    /// seconds and may have to wait for the previous one.
    pub fn survey_health(&self) -> BoxFuture<'_, BTreeMap<NodeId, NodeHealth>> {
        let inner = &self.inner;
        Box::pin(inner.survey.next(async move {
            let nodes = inner.identity.get().map(|known| known.nodes).unwrap_or_default();
            let asked = nodes
                .into_keys()
                .map(|node| async move { (node, inner.ask_health(node).await) });
            let responses: BTreeMap<NodeId, Response> = join_all(asked).await.into_iter().collect();
            let statuses = inner.statuses();
            let health = |&node: &NodeId| {
                let voted = statuses.iter().filter(|status| status.voters.contains(&node));
                let expected: Vec<ShardId> = voted.map(|status| status.shard).collect();
                (node, judge(node, &expected, &responses))
            };
            responses.keys().map(health).collect()
        }))
    }
}

impl Inner {
    pub(super) fn health_report(&self) -> HealthReport {
        let is_member =
            |status: &ShardStatus| status.voters.contains(&self.node) || status.learners.contains(&self.node);
        let statuses = self.statuses();
        // A node answers while it starts, and a replica that it has not opened yet must not look lost.
        let known = self.identity.get();
        let unopened = known
            .iter()
            .flat_map(|known| known.held())
            .filter(|shard| statuses.iter().all(|status| status.shard != *shard))
            .map(|shard| {
                let health = ReplicaHealth {
                    is_stalled: true,
                    ..ReplicaHealth::default()
                };
                (shard, health)
            });
        let replicas = statuses
            .iter()
            .filter(|status| status.closed.is_some() || is_member(status))
            .map(|status| {
                let health = ReplicaHealth {
                    applied: status.applied_index,
                    closed: status.closed.as_ref().map(ToString::to_string),
                    is_stalled: self
                        .replica(status.shard)
                        .is_some_and(|replica| replica.is_stalled() || replica.lacks_rows()),
                    lacks_leader: status.leader.is_none(),
                };
                (status.shard, health)
            });
        HealthReport {
            replicas: replicas.chain(unopened).collect(),
            repairing: self.repairing(),
            catching_up: self.known_catch_ups().iter().map(|it| (it.shard, it.node)).collect(),
            is_disk_low: self.disk_low.load(Ordering::Relaxed),
        }
    }

    async fn ask_health(&self, node: NodeId) -> Response {
        if node == self.node {
            return Ok(self.health_report());
        }
        // A 1.0 node would not answer the request for its health, and look dead.
        let versions = self.versions_of(node).await.ok_or(NodeState::Down)?;
        if versions.newest == FIRST {
            return Err(NodeState::Up);
        }
        let report: Option<HealthReport> = self.ask_peer(node, ShardId(0), kind::HEALTH, &(), RPC_TIMEOUT).await;
        report.ok_or(NodeState::Down)
    }
}

/// Returns the most serious condition of `node`, which must be among the `responses`. It is a voter of the
/// `expected` shards.
fn judge(node: NodeId, expected: &[ShardId], responses: &BTreeMap<NodeId, Response>) -> NodeHealth {
    let whole_node = |state: NodeState| NodeHealth {
        state,
        shards: Vec::new(),
        reason: None,
    };
    let own = match &responses[&node] {
        Ok(report) => report,
        Err(state) => return whole_node(*state),
    };
    let mut problems: BTreeMap<ShardId, NodeState> = BTreeMap::new();
    for (&shard, replica) in &own.replicas {
        let mut copies = responses
            .values()
            .flatten()
            .filter_map(|report| report.replicas.get(&shard));
        if replica.closed.is_some() {
            problems.insert(shard, NodeState::Closed);
        } else if replica.is_stalled || copies.any(|copy| copy.applied.saturating_sub(replica.applied) > LAG_MAX) {
            problems.insert(shard, NodeState::Behind);
        } else if replica.lacks_leader {
            problems.insert(shard, NodeState::NoLeader);
        }
    }
    for report in responses.values().flatten() {
        for &(shard, _) in report.catching_up.iter().filter(|(_, other)| *other == node) {
            let state = problems.entry(shard).or_insert(NodeState::Behind);
            *state = NodeState::Behind.min(*state);
        }
    }
    // A replica may be closed or behind because of its repair.
    problems.extend(own.repairing.iter().map(|&shard| (shard, NodeState::Repairing)));
    let mut absent = expected.to_vec();
    absent.retain(|shard| !own.replicas.contains_key(shard));
    problems.extend(absent.iter().map(|&shard| (shard, NodeState::Repairing)));
    // Every member has a replica of shard 0, unless it has lost its identity.
    let is_empty = own.replicas.is_empty();
    let Some(state) = problems.values().copied().min() else {
        return whole_node(if is_empty {
            NodeState::Repairing
        } else if own.is_disk_low {
            NodeState::LowDisk
        } else {
            NodeState::Healthy
        });
    };
    // Any other absent replica may belong to a shard that is being created or moved.
    absent.retain(|shard| is_empty || own.repairing.contains(shard));
    if state == NodeState::Repairing && !absent.is_empty() {
        return NodeHealth {
            state,
            shards: absent,
            reason: Some(NO_DATA.to_owned()),
        };
    }
    problems.retain(|_, other| *other == state);
    let shards: Vec<ShardId> = problems.into_keys().collect();
    let first = own.replicas.get(&shards[0]).filter(|_| state == NodeState::Closed);
    let reason = first.and_then(|replica| replica.closed.clone());
    NodeHealth { state, shards, reason }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use tokio::time::sleep;

    use super::*;

    const SHARD: ShardId = ShardId(1);

    fn report(applied: u64) -> HealthReport {
        let replica = ReplicaHealth {
            applied,
            ..ReplicaHealth::default()
        };
        HealthReport {
            replicas: BTreeMap::from([(SHARD, replica)]),
            ..HealthReport::default()
        }
    }

    /// Returns the health of node 2, given its report and that of node 1.
    fn health(first: HealthReport, second: HealthReport) -> NodeHealth {
        let responses = [
            (NodeId(1), Ok(first)),
            (NodeId(2), Ok(second)),
            (NodeId(3), Err(NodeState::Down)),
        ];
        judge(NodeId(2), &[SHARD], &BTreeMap::from(responses))
    }

    #[tokio::test(start_paused = true)]
    async fn callers_share_surveys_and_get_none_that_started_before_they_asked() {
        const INTERVALS: u32 = 4;
        for callers in [10, 1_000] {
            let (shared, surveys) = (&SharedSurvey::default(), &Cell::new(0));
            let call = |caller: u32| async move {
                sleep(SURVEY_INTERVAL * INTERVALS * caller / callers).await;
                let earlier = surveys.get();
                // Each survey has its number as the only node.
                let survey = async move {
                    surveys.set(surveys.get() + 1);
                    let number = NodeId(surveys.get());
                    sleep(SURVEY_INTERVAL / 5).await;
                    Survey::from([(number, health(report(0), report(0)))])
                };
                let result = shared.next(survey).await;
                assert!(result.into_keys().next() > Some(NodeId(earlier)));
            };
            join_all((0..callers).map(call)).await;
            assert_eq!(surveys.get(), u64::from(INTERVALS) + 1, "{callers} callers");
        }
    }

    #[test]
    fn a_node_is_behind_if_it_lags_or_its_leader_says_so() {
        assert_eq!(health(report(LAG_MAX), report(0)).state, NodeState::Healthy);
        assert_eq!(health(report(0), report(LAG_MAX + 1)).state, NodeState::Healthy);
        let lagging = health(report(LAG_MAX + 1), report(0));
        assert_eq!((lagging.state, lagging.shards), (NodeState::Behind, vec![SHARD]));
        let mut leader = report(0);
        leader.catching_up.insert((SHARD, NodeId(2)));
        assert_eq!(health(leader, report(0)).state, NodeState::Behind);
    }

    #[test]
    fn a_node_that_lacks_a_replica_is_not_healthy() {
        let empty = health(report(0), HealthReport::default());
        assert_eq!((empty.state, empty.shards), (NodeState::Repairing, vec![SHARD]));
        assert_eq!(empty.reason.as_deref(), Some(NO_DATA));

        let mut other_shard = HealthReport::default();
        other_shard.replicas.insert(ShardId(0), ReplicaHealth::default());
        let partial = health(report(0), other_shard);
        assert_eq!((partial.state, partial.reason), (NodeState::Repairing, None));

        let learner = BTreeMap::from([(NodeId(2), Ok(HealthReport::default()))]);
        assert_eq!(judge(NodeId(2), &[], &learner).state, NodeState::Repairing);
    }

    #[test]
    fn a_repair_explains_why_a_replica_is_closed_or_behind() {
        let closed = || {
            let mut own = report(0);
            own.replicas.get_mut(&SHARD).unwrap().closed = Some("why".to_owned());
            own
        };
        let found = health(report(LAG_MAX + 1), closed());
        assert_eq!((found.state, found.reason.as_deref()), (NodeState::Closed, Some("why")));
        for mut own in [closed(), report(0)] {
            own.repairing.insert(SHARD);
            let found = health(report(LAG_MAX + 1), own);
            assert_eq!((found.state, found.reason), (NodeState::Repairing, None));
        }
    }
}
