//! Customers who may never get their turn: an order by priority alone, while more important ones keep coming.

use std::collections::{BTreeMap, BTreeSet};

use routing::ids::QueueId;
use routing::settings::{AgentSettings, CrossQueue, EscalateAction, EscalateWhen, Escalation, Order, QueueSettings};

use super::{FindingSubject, Linter, spot};

/// Lowest and highest priority that conversations of a queue may begin to wait with.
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
                    "priority {high} goes before {low} whatever the age: while such customers keep coming, the others never get their \
                     turn; write order = \"linear_aging\" with an aging_step, or let an escalation raise who has waited to priority {high}"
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

    /// Of strict ranks: a queue all of whose agents have a better one to serve first.
    fn ranks(&mut self) {
        let policy = self.policy;
        let rank = |id: &QueueId| policy.queues.get(id).map(|queue| queue.cross_queue.rank);
        for id in policy.queues.keys() {
            if self.has_lowest_priority(*id, |other| rank(other).is_some_and(|it| Some(it) < rank(id))) {
                let why = "each of its agents serves a queue of a better rank first: while somebody waits there, nobody here gets their \
                           turn; write cross_queue = \"weighted\", or give it an agent of its own";
                self.warning("rank_may_starve", spot(FindingSubject::Queue(*id), "rank"), why);
            }
        }
    }

    /// Among the first of each queue the higher priority goes first, whatever the age: a queue all of whose agents have another one with
    /// more important customers.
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
                    "each of its agents serves a queue with customers above priority {low}, who go first whatever the age: while they keep \
                     coming, nobody here gets their turn; write cross_queue = \"longest_wait\" or \"weighted\", let an escalation raise who \
                     has waited, or give it an agent of its own"
                );
                self.warning("priority_may_starve", spot(FindingSubject::Queue(*id), ""), why);
            }
        }
    }

    /// Whether each agent of the queue has another one that is served first.
    fn has_lowest_priority(&self, id: QueueId, goes_first: impl Fn(&QueueId) -> bool) -> bool {
        let members = self.members(id);
        let has_another = |agent: &AgentSettings| agent.queues.keys().any(|other| *other != id && goes_first(other));
        !members.is_empty() && members.iter().all(|(agent, _)| has_another(agent))
    }

    /// With what priorities conversations come to each queue: by rules, and from other queues.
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
                // Who comes when the queue is long goes before those who are there.
                if let (EscalateWhen::LongerThan(_), EscalateAction::RaisePriority(to)) = (&step.when, &step.action) {
                    to_see.insert((id, priority.max(*to)));
                }
            }
            to_see.extend(super::moves::leads_to(settings).map(|(to, _)| (to, priority)));
        }
        spans
    }
}

/// Whether who has waited comes first in the end, here or elsewhere.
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
