//! Metrics for comparing routing simulations: wait times, service level, agent occupancy and fairness.

use std::collections::BTreeMap;
use std::time::Instant;

use routing::ids::{AgentId, ConversationId, Millis, QueueId};
use routing::simulation::{End, Outcome, Sink};
use routing::state::Tenant;
use serde::Serialize;

use super::people::{WaitOutcome, wait_ms};
use super::trace::Trace;

/// The length of each time series interval (15 minutes), in milliseconds.
pub const INTERVAL_MS: u64 = 15 * 60_000;

/// The metrics of one simulation run, or of the recorded history.
#[derive(Clone, Debug, Default, Serialize)]
pub struct RunMetrics {
    /// The name of the run, as shown in tables and charts.
    pub name: String,
    /// The metrics of all queues combined.
    pub all: Numbers,
    /// The metrics of each queue, by queue name. Conversations that never entered a queue count only in `all`.
    pub queues: BTreeMap<String, Numbers>,
    /// The fraction of agents' available time during which they had work, from 0 to 1. `None` for recorded history, or
    /// if no agent was available.
    pub occupancy: Option<f64>,
    /// Jain's fairness index of agent occupancy. It is 1 if work was spread evenly, and 1/n if one of n agents did all
    /// of it. `None` if no agent had work or occupancy is unknown.
    pub fairness: Option<f64>,
    /// The occupancy of each agent who was available, from 0 to 1, in ascending order.
    pub agents: Vec<f64>,
    /// Conversation counts for each 15-minute interval, grouped by arrival time. Each tuple is
    /// `(interval start, arrived, answered within the SLA threshold, abandoned)`.
    pub quarters: Vec<(Millis, u64, u64, u64)>,
    /// The wait times of answered conversations in milliseconds, in ascending order.
    #[serde(skip)]
    pub waits_ms: Vec<u64>,
    /// The wait of each answered conversation, in milliseconds.
    #[serde(skip)]
    pub answered: BTreeMap<ConversationId, u64>,
    /// The number of customers who waited longer in the simulation than the recorded data shows they would tolerate.
    pub beyond_known_patience: u64,
}

/// Conversation counts and wait times for one queue, or for all queues combined.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
pub struct Numbers {
    /// The number of conversations that arrived.
    pub offered: u64,
    /// The number of conversations that an agent answered.
    pub answered: u64,
    /// The number of conversations answered within the queue's SLA threshold.
    pub within_target: u64,
    /// The number of conversations that the customer abandoned before they were answered.
    pub abandoned: u64,
    /// The number of customers who gave up waiting before the queue's SLA threshold had passed. They do not count
    /// against the service level.
    pub abandoned_within: u64,
    /// The number of conversations that ended unanswered because they were rejected or canceled, or because their queue
    /// was full or closed.
    pub turned_away: u64,
    /// The average speed of answer (ASA), which is the mean wait of answered conversations, in milliseconds.
    pub asa_ms: u64,
    /// The median wait of answered conversations, in milliseconds.
    pub p50_ms: u64,
    /// The 90th percentile wait of answered conversations, in milliseconds.
    pub p90_ms: u64,
    /// The 99th percentile wait of answered conversations, in milliseconds.
    pub p99_ms: u64,
    /// The longest wait of any conversation, answered or not, in milliseconds.
    pub longest_ms: u64,
}

impl Numbers {
    /// Returns the service level, `within_target / (answered + abandoned - abandoned_within)`, or `None` if the
    /// denominator is 0.
    pub fn service_level(&self) -> Option<f64> {
        let of = self.answered + self.abandoned - self.abandoned_within;
        (of > 0).then(|| self.within_target as f64 / of as f64)
    }

    /// Returns the fraction of arriving conversations that were abandoned, or `None` if none arrived.
    pub fn abandonment(&self) -> Option<f64> {
        (self.offered > 0).then(|| self.abandoned as f64 / self.offered as f64)
    }
}

/// The name and the SLA threshold in milliseconds of each queue.
#[derive(Clone, Debug, Default)]
pub struct Queues(pub BTreeMap<QueueId, (String, u64)>);

impl Queues {
    fn name(&self, queue: Option<QueueId>) -> Option<String> {
        self.0.get(&queue?).map(|(name, _)| name.clone())
    }

    fn target_ms(&self, queue: Option<QueueId>) -> u64 {
        queue
            .and_then(|queue| self.0.get(&queue))
            .map_or(0, |(_, target_ms)| *target_ms)
    }
}

#[derive(Default)]
struct Accumulator {
    numbers: Numbers,
    waits_ms: Vec<u64>,
}

impl Accumulator {
    fn add(&mut self, waited_ms: u64, status: WaitOutcome, target_ms: u64) {
        let n = &mut self.numbers;
        let within = u64::from(waited_ms <= target_ms);
        n.offered += 1;
        n.longest_ms = n.longest_ms.max(waited_ms);
        match status {
            WaitOutcome::Answered => {
                n.answered += 1;
                n.within_target += within;
                self.waits_ms.push(waited_ms);
            }
            WaitOutcome::Left => {
                n.abandoned += 1;
                n.abandoned_within += within;
            }
            WaitOutcome::TurnedAway => n.turned_away += 1,
        }
    }

    fn finish(mut self) -> (Numbers, Vec<u64>) {
        self.waits_ms.sort_unstable();
        let waits = &self.waits_ms;
        let at = |percent: usize| waits.get((waits.len() * percent / 100).min(waits.len().saturating_sub(1)));
        let n = &mut self.numbers;
        n.asa_ms = waits.iter().sum::<u64>().checked_div(waits.len() as u64).unwrap_or(0);
        n.p50_ms = at(50).copied().unwrap_or(0);
        n.p90_ms = at(90).copied().unwrap_or(0);
        n.p99_ms = at(99).copied().unwrap_or(0);
        (self.numbers, self.waits_ms)
    }
}

/// A simulation observer that accumulates the [`RunMetrics`] of one run.
pub struct Collector {
    queues: Queues,
    from_ms: Millis,
    until_ms: Millis,
    all: Accumulator,
    by_queue: BTreeMap<String, Accumulator>,
    quarters: BTreeMap<Millis, (u64, u64, u64)>,
    /// Each agent's available time and busy time, in milliseconds.
    agents: BTreeMap<AgentId, (u64, u64)>,
    beyond: u64,
    answered: BTreeMap<ConversationId, u64>,
    /// The wall-clock time at which the simulation is aborted. `None` means no limit.
    pub deadline: Option<Instant>,
}

impl Collector {
    /// Creates a collector that measures occupancy in the period from `from_ms` to `until_ms`.
    pub fn new(queues: Queues, from_ms: Millis, until_ms: Millis) -> Self {
        Self {
            queues,
            from_ms,
            until_ms,
            all: Accumulator::default(),
            by_queue: BTreeMap::new(),
            quarters: BTreeMap::new(),
            agents: BTreeMap::new(),
            beyond: 0,
            answered: BTreeMap::new(),
            deadline: None,
        }
    }

    fn add(
        &mut self,
        id: ConversationId,
        arrived_at_ms: Millis,
        queue: Option<QueueId>,
        waited_ms: u64,
        status: WaitOutcome,
    ) {
        if status == WaitOutcome::Answered {
            self.answered.insert(id, waited_ms);
        }
        let target_ms = self.queues.target_ms(queue);
        self.all.add(waited_ms, status, target_ms);
        // A conversation that no queue admitted, or whose queue was deleted, counts only in the total.
        if let Some(name) = self.queues.name(queue) {
            self.by_queue.entry(name).or_default().add(waited_ms, status, target_ms);
        }
        let quarter = self
            .quarters
            .entry(arrived_at_ms / INTERVAL_MS * INTERVAL_MS)
            .or_default();
        quarter.0 += 1;
        quarter.1 += u64::from(status == WaitOutcome::Answered && waited_ms <= target_ms);
        quarter.2 += u64::from(status == WaitOutcome::Left);
    }

    /// Computes the final metrics of the simulation run. `name` identifies the run in tables and charts.
    pub fn finish(self, name: String) -> RunMetrics {
        let (all, waits_ms) = self.all.finish();
        let agents: Vec<(u64, u64)> = self.agents.into_values().filter(|(there, _)| *there > 0).collect();
        let mut shares: Vec<f64> = agents
            .iter()
            .map(|(there, busy)| *busy as f64 / *there as f64)
            .collect();
        shares.sort_by(f64::total_cmp);
        let (there, busy) = agents.iter().fold((0, 0), |sum, one| (sum.0 + one.0, sum.1 + one.1));
        let (sum, squares) = shares.iter().fold((0.0, 0.0), |(s, q), x| (s + x, q + x * x));
        RunMetrics {
            name,
            all,
            queues: self
                .by_queue
                .into_iter()
                .map(|(name, tally)| (name, tally.finish().0))
                .collect(),
            occupancy: (there > 0).then(|| busy as f64 / there as f64),
            fairness: (squares > 0.0).then(|| sum * sum / (shares.len() as f64 * squares)),
            agents: shares,
            quarters: self
                .quarters
                .into_iter()
                .map(|(at, (n, within, left))| (at, n, within, left))
                .collect(),
            waits_ms,
            answered: self.answered,
            beyond_known_patience: self.beyond,
        }
    }
}

impl Sink for Collector {
    fn ended(&mut self, outcome: &Outcome) {
        self.beyond += u64::from(outcome.beyond_known_patience);
        let closed = match outcome.end {
            End::Closed(how) => Some(how),
            End::Refused(_) | End::LeftOver => None,
        };
        let status = WaitOutcome::of(outcome.answered_at_ms, closed);
        self.add(
            outcome.conversation,
            outcome.arrived_at_ms,
            outcome.queue,
            outcome.waited_ms,
            status,
        );
    }

    fn gives_up(&self) -> bool {
        self.deadline.is_some_and(|deadline| deadline < Instant::now())
    }

    fn stood(&mut self, from_ms: Millis, until_ms: Millis, tenant: &Tenant) {
        let (from_ms, until_ms) = (from_ms.max(self.from_ms), until_ms.min(self.until_ms));
        let lasted_ms = until_ms.saturating_sub(from_ms);
        if lasted_ms == 0 {
            return;
        }
        for (agent, has_work) in tenant.agents_available() {
            let (there, busy) = self.agents.entry(agent).or_default();
            *there += lasted_ms;
            *busy += if has_work { lasted_ms } else { 0 };
        }
    }
}

/// Computes the metrics of the recorded history without simulating it. Occupancy and fairness are not available.
pub fn recorded(trace: &Trace) -> RunMetrics {
    let queues = Queues::of(&trace.setting.policy);
    let mut gatherer = Collector::new(queues, trace.from_ms, trace.until_ms);
    for conversation in &trace.conversations {
        let status = WaitOutcome::of(conversation.answered_at_ms, conversation.outcome);
        let waited_ms = wait_ms(conversation).unwrap_or(0);
        gatherer.add(
            conversation.conversation,
            conversation.started_at_ms,
            conversation.entered,
            waited_ms,
            status,
        );
    }
    gatherer.finish("recorded".to_owned())
}

impl Queues {
    /// Returns the names and SLA thresholds of the queues in `policy`.
    pub fn of(policy: &routing::settings::Policy) -> Self {
        let rows = policy.queues.iter();
        Self(
            rows.map(|(id, s)| (*id, (s.name.clone(), s.sla_threshold_ms)))
                .collect(),
        )
    }
}
