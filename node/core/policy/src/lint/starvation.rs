//! Lints for starvation, where a steady flow of higher-priority conversations keeps others waiting indefinitely.

use std::collections::{BTreeMap, BTreeSet};

use routing::ids::QueueId;
use routing::settings::{AgentSettings, CrossQueue, EscalateAction, EscalateWhen, Escalation, Order, QueueSettings};

use super::{FindingSubject, Linter, spot};

/// The lowest and highest priority with which conversations can enter a queue.
type PriorityRange = (u8, u8);

impl Linter<'_> {
    pub(super) fn starving(&mut self) {
        let spans = self.priorities();
        let policy = self.policy;
        for (id, settings) in &policy.queues {
            let Some((low, high)) = spans.get(id).filter(|(low, high)| low < high) else {
                continue;
            };
            if settings.order == Order::StrictPriority && !has_relief(*id, settings, *high) {
                let why = format!(
                    "priority {high} is always served before priority {low}, which may wait indefinitely; set order = \
                     \"linear_aging\" with an aging_step, or add an escalation that raises waiting conversations to \
                     priority {high}"
                );
                self.warning("priority_may_starve", spot(FindingSubject::Queue(*id), "order"), why);
            }
        }
        match policy.routing.cross_queue {
            CrossQueue::StrictRank => self.ranks(),
            CrossQueue::PriorityThenAge => self.priorities_across(&spans),
            _ => {}
        }
    }

    /// Warns about queues that could starve under the `strict_rank` policy, because each of their agents serves a
    /// better-ranked queue first.
    fn ranks(&mut self) {
        let policy = self.policy;
        let rank = |id: &QueueId| policy.queues.get(id).map(|queue| queue.cross_queue.rank);
        for id in policy.queues.keys() {
            if self.has_lowest_priority(*id, |other| rank(other).is_some_and(|it| Some(it) < rank(id))) {
                let why = "all of this queue's agents serve a better-ranked queue first, so its conversations may \
                    wait indefinitely; set cross_queue = \"weighted\", or add a dedicated agent";
                self.warning("rank_may_starve", spot(FindingSubject::Queue(*id), "rank"), why);
            }
        }
    }

    /// Warns about queues that could starve under the `priority_then_age` policy, because each of their agents also
    /// serves a queue with higher-priority conversations.
    fn priorities_across(&mut self, spans: &BTreeMap<QueueId, PriorityRange>) {
        let policy = self.policy;
        for (id, settings) in &policy.queues {
            let Some((low, _)) = spans.get(id) else {
                continue;
            };
            let higher = |other: &QueueId| {
                let high = spans.get(other).map(|(_, high)| *high).filter(|high| high > low);
                high.is_some_and(|high| !has_relief(*id, settings, high))
            };
            if self.has_lowest_priority(*id, higher) {
                let why = format!(
                    "all of this queue's agents also serve a queue with priorities above {low}, so its conversations \
                     may wait indefinitely; set cross_queue = \"longest_wait\" or \"weighted\", add an escalation \
                     that raises the priority, or add a dedicated agent"
                );
                self.warning("priority_may_starve", spot(FindingSubject::Queue(*id), ""), why);
            }
        }
    }

    /// Returns whether every agent in the queue `id` also serves a queue that takes precedence, as decided by
    /// `goes_first`. Returns `false` if the queue has no agents.
    fn has_lowest_priority(&self, id: QueueId, goes_first: impl Fn(&QueueId) -> bool) -> bool {
        let members = self.members(id);
        let has_another = |agent: &AgentSettings| agent.queues.keys().any(|other| *other != id && goes_first(other));
        !members.is_empty() && members.iter().all(|(agent, _)| has_another(agent))
    }

    /// Returns, for each queue, the lowest and highest priority that an arriving conversation can have. Covers arrivals
    /// from both routing rules and other queues.
    fn priorities(&self) -> BTreeMap<QueueId, PriorityRange> {
        let policy = self.policy;
        let parts = policy.rules.iter().flat_map(|rule| &rule.parts);
        let given = parts.map(|(_, given)| given).chain(&policy.fallback);
        let mut spans: BTreeMap<QueueId, PriorityRange> = BTreeMap::new();
        let mut to_see: BTreeSet<(QueueId, u8)> = BTreeSet::new();
        to_see.extend(given.flat_map(|given| given.queues.iter().map(move |id| (*id, given.priority))));
        let mut seen: BTreeSet<(QueueId, u8)> = BTreeSet::new();
        while let Some((id, priority)) = to_see.pop_first() {
            let Some(settings) = policy.queues.get(&id) else {
                continue;
            };
            if !seen.insert((id, priority)) {
                continue;
            }
            let span = spans.entry(id).or_insert((priority, priority));
            *span = (span.0.min(priority), span.1.max(priority));
            for step in &settings.escalations {
                // Conversations that arrive at a long queue get the raised priority and overtake those already waiting.
                if let (EscalateWhen::LongerThan(_), EscalateAction::RaisePriority(to)) = (&step.when, &step.action) {
                    to_see.insert((id, priority.max(*to)));
                }
            }
            to_see.extend(super::moves::leads_to(settings).map(|(to, _)| (to, priority)));
        }
        spans
    }
}

/// Returns whether the queue protects long-waiting conversations from starvation. It does if a timed escalation raises
/// their priority to at least `high` or moves them to another queue.
fn has_relief(id: QueueId, settings: &QueueSettings, high: u8) -> bool {
    let waited = |step: &&Escalation| matches!(step.when, EscalateWhen::WaitedMs(_));
    settings
        .escalations
        .iter()
        .filter(waited)
        .any(|step| match step.action {
            EscalateAction::RaisePriority(to) => to >= high,
            EscalateAction::MoveQueue(to) => to != id,
            _ => false,
        })
}
