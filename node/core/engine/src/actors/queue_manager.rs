//! The actor that drives one tenant's [`routing::queue_manager::QueueManager`] and proposes its decisions to the log.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::task::{Context, Waker};
use std::time::{Duration, Instant};

use cluster::error::ProposeError;
use cluster::shards::Lane;
use ractor::{Actor, ActorProcessingErr, ActorRef};
use routing::command::{Command, WaitEstimate};
use routing::ids::{AgentId, Channel, ConversationId, QueueId, TenantId};
use routing::queue_manager::{Decision, DecisionId, DecisionOutcome, QueueManager as Decider, WaitDiagnosis};
use routing::rejection::Rejection;
use routing::settings::Classification;
use runtime::limits::DECISIONS_IN_FLIGHT;
use tokio::sync::oneshot;
use tokio::task::JoinHandle;

use super::leader_context::LeaderContext;
use super::mailbox::{Envelope, Mailbox};
use crate::query::WaitStatus;
use crate::store::applied_events::EventBatch;

/// The value of the `actor_type` metric label for queue managers.
pub const ACTOR_TYPE: &str = "queue_manager";

/// How long to wait for a proposed routing decision to be applied. After this timeout, its outcome is treated as
/// unknown.
const DECISION_DEADLINE: Duration = Duration::from_secs(5);
/// The timeout of one attempt to catch up with the Raft log (a read barrier). The queue manager catches up to learn
/// whether its unconfirmed routing decisions were applied.
const BARRIER_DEADLINE: Duration = Duration::from_secs(2);
/// The interval between updates of the queue metrics.
const METRICS_INTERVAL: Duration = Duration::from_secs(2);
/// The KPIs are recomputed once in this many updates of the queue metrics, because they are more expensive to compute.
const KPI_INTERVAL: u32 = 5;
/// The time after which the queue manager interrupts a batch of queue positions, so that offers do not wait for it.
const POSITIONS_TIME_SLICE: Duration = Duration::from_millis(2);

/// The part of a batch of queue positions that was computed in one time slice.
#[derive(Debug)]
pub struct PositionsTurn {
    /// The status of each conversation that was looked up and is waiting, and whether it is staffed.
    pub found: Vec<(ConversationId, WaitStatus, bool)>,
    /// The conversations that are left for another turn. Each turn looks up at least one.
    pub rest: Vec<ConversationId>,
}

/// A message to a tenant's queue manager.
#[derive(Debug)]
pub enum QueueManagerMessage {
    /// The events of an applied log entry.
    Events(Arc<EventBatch>),
    /// Reports the outcome of a routing decision that this queue manager proposed to the Raft log.
    Settled(DecisionId, DecisionOutcome),
    /// The queue manager's next timer is due.
    Wake,
    /// A periodic request to update the queue metrics.
    UpdateMetrics,
    /// A request to explain why a conversation is still waiting, or why it is not offered to the given agent.
    Why(ConversationId, Option<AgentId>, oneshot::Sender<Option<WaitDiagnosis>>),
    /// A request for the queue positions and estimated waits of conversations.
    Positions(Vec<ConversationId>, oneshot::Sender<PositionsTurn>),
    /// Asks whether a queue is staffed and how long a new conversation would wait in it. If a channel and
    /// classification are given, only matching agents count.
    Newcomer(
        QueueId,
        Option<(Channel, Box<Classification>)>,
        oneshot::Sender<(bool, Option<WaitEstimate>)>,
    ),
    /// A request for the number of additional conversations that a queue's available agents could take.
    Room(QueueId, oneshot::Sender<u32>),
}

/// The actor that makes one tenant's routing decisions on the shard's leader.
pub struct QueueManager {
    leader: Arc<LeaderContext>,
    tenant: TenantId,
}

/// The state of a queue manager actor: its routing indexes, decisions in flight and timers.
pub struct QueueManagerState {
    decider: Decider,
    started_at_index: u64,
    in_flight: usize,
    /// Proposed routing decisions that may or may not have been applied. The next read barrier resolves them.
    unknown: Vec<DecisionId>,
    barrier_runs: bool,
    wake: Option<(u64, JoinHandle<()>)>,
    metrics: JoinHandle<()>,
    /// The tenant and queue names in the last metrics update, used to remove stale series.
    reported: (String, BTreeMap<QueueId, String>),
    /// The number of metrics updates so far.
    reports: u32,
}

impl Drop for QueueManagerState {
    fn drop(&mut self) {
        self.metrics.abort();
        if let Some((_, wake)) = &self.wake {
            wake.abort();
        }
        runtime::metrics::gone(&self.reported.0, None);
    }
}

impl QueueManager {
    /// Creates the queue manager for `tenant` in the leadership term of `leader`.
    pub fn new(leader: Arc<LeaderContext>, tenant: TenantId) -> Self {
        Self { leader, tenant }
    }

    /// Proposes the routing decisions that are due to the Raft log, and sets a timer for the next one.
    fn pump(&self, myself: &ActorRef<Envelope<QueueManagerMessage>>, state: &mut QueueManagerState) {
        let now_ms = self.leader.shards.now_ms(self.leader.shard);
        let room = DECISIONS_IN_FLIGHT.saturating_sub(state.in_flight);
        if room > 0 {
            let began = Instant::now();
            cluster::fail_point!("actors::decide");
            let decisions = state.decider.decide(now_ms, room);
            if !decisions.is_empty() {
                runtime::metrics::assign_duration("queue", began.elapsed() / decisions.len() as u32);
            }
            for decision in decisions {
                state.in_flight += 1;
                self.propose(decision, myself);
            }
        }
        self.sleep_until_next(now_ms, myself, state);
    }

    fn propose(&self, decision: Decision, myself: &ActorRef<Envelope<QueueManagerMessage>>) {
        let (leader, tenant, myself) = (self.leader.clone(), self.tenant, myself.clone());
        let mut settling = Box::pin(async move {
            let kind = match &decision.command {
                Command::Offer { .. } | Command::OfferToMany { .. } => "offer",
                Command::ShareRing { .. } => "sharing",
                _ => "timer",
            };
            let settled = match leader
                .try_propose(tenant, Lane::Decision, &decision.command, DECISION_DEADLINE)
                .await
            {
                Ok(Ok(_)) => DecisionOutcome::Applied,
                Ok(Err(rejection)) => DecisionOutcome::Rejected(rejection),
                Err(ProposeError::OutcomeUnknown) => DecisionOutcome::Unknown,
                Err(_) => {
                    // The command was not proposed. Back off briefly, because the shard may have no leader.
                    tokio::time::sleep(Duration::from_millis(50)).await;
                    DecisionOutcome::NotProposed
                }
            };
            if let DecisionOutcome::Rejected(why) = &settled
                && matches!(why, Rejection::TooLarge { .. } | Rejection::Invalid { .. })
            {
                // Other rejections are lost races. This one would recur on every retry.
                tracing::error!(%tenant, kind, code = why.code(), error = %why, "the queue manager made an invalid decision; this is a bug");
            }
            runtime::metrics::assign_decision(
                kind,
                match &settled {
                    DecisionOutcome::Applied => "applied",
                    DecisionOutcome::Rejected(_) => "rejected",
                    DecisionOutcome::NotProposed => "not_proposed",
                    DecisionOutcome::Unknown => "unknown",
                },
            );
            // A new `Mailbox` bypasses the capacity limit. That is safe because decisions in flight are bounded.
            let _ = Mailbox::new(myself, ACTOR_TYPE).post(QueueManagerMessage::Settled(decision.id, settled));
        });
        // Poll once here so that decisions reach the proposer in order. Spawned tasks could be reordered.
        let mut nobody_wakes = Context::from_waker(Waker::noop());
        if settling.as_mut().poll(&mut nobody_wakes).is_pending() {
            runtime::task::spawn(settling);
        }
    }

    fn settled(&self, id: DecisionId, settled: DecisionOutcome, state: &mut QueueManagerState) {
        state.in_flight = state.in_flight.saturating_sub(1);
        if settled == DecisionOutcome::Unknown {
            state.unknown.push(id);
            self.begin_barrier(state);
        } else {
            state.decider.settle(id, settled);
        }
    }

    /// Starts a read barrier to find out whether routing decisions with an unknown outcome were applied. When the
    /// barrier completes, this actor receives a marker in the event stream, after all earlier events.
    fn begin_barrier(&self, state: &mut QueueManagerState) {
        if state.barrier_runs || state.unknown.is_empty() {
            return;
        }
        state.barrier_runs = true;
        for id in state.unknown.drain(..) {
            state.decider.settle(id, DecisionOutcome::Unknown);
        }
        let (leader, tenant) = (self.leader.clone(), self.tenant);
        runtime::task::spawn(async move {
            while !leader.ended.is_cancelled() {
                if leader.shards.read_barrier(leader.shard, BARRIER_DEADLINE).await.is_ok() {
                    leader.feed.mark(tenant);
                    return;
                }
                tokio::time::sleep(Duration::from_millis(50)).await;
            }
        });
    }

    fn events(&self, batch: &EventBatch, state: &mut QueueManagerState) {
        if batch.mark == Some(self.tenant) {
            state.decider.barrier_passed();
            state.barrier_runs = false;
            self.begin_barrier(state);
        }
        if batch.index > state.started_at_index {
            for event in batch.events.iter().filter(|e| e.tenant == self.tenant) {
                state.decider.observe(batch.index, &event.event);
            }
        }
    }

    fn sleep_until_next(
        &self,
        now_ms: u64,
        myself: &ActorRef<Envelope<QueueManagerMessage>>,
        state: &mut QueueManagerState,
    ) {
        let next = state.decider.next_wakeup();
        if let Some((at_ms, task)) = &state.wake {
            if Some(*at_ms) == next && !task.is_finished() {
                return;
            }
            task.abort();
            state.wake = None;
        }
        let Some(at_ms) = next else { return };
        let wait = Duration::from_millis(at_ms.saturating_sub(now_ms).max(1));
        let mailbox = Mailbox::new(myself.clone(), ACTOR_TYPE);
        let task = runtime::task::spawn(async move {
            tokio::time::sleep(wait).await;
            let _ = mailbox.post(QueueManagerMessage::Wake);
        });
        state.wake = Some((at_ms, task));
    }

    fn report(&self, state: &mut QueueManagerState) {
        let now_ms = self.leader.shards.now_ms(self.leader.shard);
        let with_kpis = state.reports.is_multiple_of(KPI_INTERVAL);
        state.reports = state.reports.wrapping_add(1);
        let (names, kpis): (BTreeMap<QueueId, String>, _) = {
            let shared = self.leader.state.read();
            let Some(tenant) = shared.tenant(self.tenant) else {
                return;
            };
            let names = tenant.queues().map(|queue| (queue.queue, queue.settings.name.clone()));
            let kpis = with_kpis
                .then(|| crate::reports::live(tenant, now_ms.max(shared.at_ms()), &protocol::access::QueueScope::All));
            (names.collect(), kpis)
        };
        let tenant = self.leader.tenant_name(self.tenant);
        if let Some(kpis) = &kpis {
            crate::actors::telemetry::report_kpis(&tenant, kpis);
            for (queue, name) in &names {
                if let Some(stored) = self.leader.state.read().tenant(self.tenant) {
                    crate::actors::backlog::Backlog::of(stored, *queue).report(&tenant, name, now_ms);
                }
            }
        }
        for metrics in state.decider.queue_metrics() {
            if let Some(name) = names.get(&metrics.queue) {
                crate::actors::telemetry::report_queue(&tenant, name, &metrics, now_ms);
            }
        }
        let (before, queues) = std::mem::replace(&mut state.reported, (tenant, names));
        let (tenant, names) = &state.reported;
        if before != *tenant {
            runtime::metrics::gone(&before, None);
        }
        for queue in queues.values().filter(|&name| names.values().all(|now| now != name)) {
            runtime::metrics::gone(&before, Some(queue));
        }
    }
}

/// Computes queue positions and estimated waits for up to [`POSITIONS_TIME_SLICE`].
fn positions(decider: &Decider, mut rest: Vec<ConversationId>) -> PositionsTurn {
    let began = Instant::now();
    let mut estimator = decider.wait_estimator();
    estimator.group(&mut rest);
    let mut found = Vec::new();
    while let Some(conversation) = rest.pop() {
        if let Some(position) = decider.position(conversation) {
            let estimate = estimator.estimate(conversation);
            let is_staffed = estimator.is_staffed(conversation);
            found.push((conversation, WaitStatus { position, estimate }, is_staffed));
        }
        if began.elapsed() >= POSITIONS_TIME_SLICE {
            break;
        }
    }
    PositionsTurn { found, rest }
}

impl Actor for QueueManager {
    type Msg = Envelope<QueueManagerMessage>;
    type State = QueueManagerState;
    type Arguments = ();

    async fn pre_start(&self, myself: ActorRef<Self::Msg>, (): ()) -> Result<QueueManagerState, ActorProcessingErr> {
        let (started_at_index, decider) = {
            // Read both under the lock, so that every later event still arrives through the feed.
            let shared = self.leader.state.read();
            let index = self.leader.feed.last_index();
            let views = shared.tenant(self.tenant).map(|t| t.views()).unwrap_or_default();
            (index, Decider::starting_at(index, views))
        };
        let mailbox = Mailbox::new(myself.clone(), ACTOR_TYPE);
        let metrics = runtime::task::spawn(async move {
            loop {
                let _ = mailbox.post(QueueManagerMessage::UpdateMetrics);
                runtime::ticks::sleep_to_tick(METRICS_INTERVAL).await;
            }
        });
        let mut state = QueueManagerState {
            decider,
            started_at_index,
            in_flight: 0,
            unknown: Vec::new(),
            barrier_runs: false,
            wake: None,
            metrics,
            reported: Default::default(),
            reports: 0,
        };
        self.pump(&myself, &mut state);
        Ok(state)
    }

    async fn handle(
        &self,
        myself: ActorRef<Self::Msg>,
        message: Self::Msg,
        state: &mut QueueManagerState,
    ) -> Result<(), ActorProcessingErr> {
        cluster::fail_point!("actors::queue_manager");
        let (message, _handling) = message.open(ACTOR_TYPE);
        match message {
            QueueManagerMessage::Events(batch) => self.events(&batch, state),
            QueueManagerMessage::Settled(id, settled) => self.settled(id, settled, state),
            QueueManagerMessage::Wake => state.wake = None,
            QueueManagerMessage::UpdateMetrics => {
                self.report(state);
                return Ok(());
            }
            QueueManagerMessage::Why(conversation, agent, reply) => {
                // The caller may have stopped waiting for the reply.
                state.decider.pass_time(self.leader.shards.now_ms(self.leader.shard));
                let _ = reply.send(state.decider.explain(conversation, agent));
                return Ok(());
            }
            QueueManagerMessage::Positions(conversations, reply) => {
                state.decider.pass_time(self.leader.shards.now_ms(self.leader.shard));
                let _ = reply.send(positions(&state.decider, conversations));
                return Ok(());
            }
            QueueManagerMessage::Newcomer(queue, asked, reply) => {
                let asked = asked
                    .as_ref()
                    .map(|(channel, classification)| (channel, &**classification));
                let _ = reply.send(state.decider.outlook(queue, asked));
                return Ok(());
            }
            QueueManagerMessage::Room(queue, reply) => {
                let metrics = state.decider.queue_metrics();
                let theirs = metrics.iter().find(|metrics| metrics.queue == queue);
                let _ = reply.send(theirs.map_or(0, |metrics| metrics.free_slots));
                return Ok(());
            }
        }
        self.pump(&myself, state);
        Ok(())
    }
}
