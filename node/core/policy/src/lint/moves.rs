//! Lints for settings that move conversations from one queue to another, including moves that form a cycle.

use std::collections::{BTreeMap, BTreeSet};

use routing::ids::QueueId;
use routing::settings::{EscalateAction, QueueSettings, WhenClosed};

use super::{FindingLocation, FindingSubject, Linter, spot, step};

/// The reason why a queue moves a conversation to another queue.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum MoveReason {
    /// The escalation step at this index.
    Escalation(usize),
    /// The queue is outside its business hours.
    Closed,
}

/// Returns the queues to which this queue can move conversations, each with the reason.
pub(super) fn leads_to(settings: &QueueSettings) -> impl Iterator<Item = (QueueId, MoveReason)> {
    let steps = settings.escalations.iter().enumerate();
    let escalations = steps.filter_map(|(at, one)| match one.action {
        EscalateAction::MoveQueue(to) => Some((to, MoveReason::Escalation(at))),
        _ => None,
    });
    let closed = match settings.when_closed {
        WhenClosed::MoveQueue(to) => Some((to, MoveReason::Closed)),
        _ => None,
    };
    escalations.chain(closed)
}

fn spot_of(queue: QueueId, why: MoveReason) -> FindingLocation {
    match why {
        MoveReason::Escalation(at) => step(FindingSubject::Queue(queue), "escalations", at),
        MoveReason::Closed => spot(FindingSubject::Queue(queue), "closed_move_to"),
    }
}

impl Linter<'_> {
    pub(super) fn moves(&mut self) {
        let policy = self.policy;
        for (id, settings) in &policy.queues {
            for (to, why) in leads_to(settings) {
                if !policy.queues.contains_key(&to) {
                    self.error(
                        "unknown_queue",
                        spot_of(*id, why),
                        "conversations are moved to a queue that is not in the policy",
                    );
                }
            }
            if let WhenClosed::MoveQueue(to) = settings.when_closed {
                let same = policy
                    .queues
                    .get(&to)
                    .is_some_and(|other| other.calendar == settings.calendar);
                if settings.calendar.is_none() {
                    let why = "`when_closed` has no effect because the queue has no calendar and never closes";
                    self.warning(
                        "closed_without_calendar",
                        spot(FindingSubject::Queue(*id), "when_closed"),
                        why,
                    );
                } else if same {
                    let why = format!(
                        "the target queue {} uses the same calendar, so it is closed at the same times",
                        self.queue_name(to)
                    );
                    self.warning(
                        "closed_moves_to_closed",
                        spot(FindingSubject::Queue(*id), "closed_move_to"),
                        why,
                    );
                }
            } else if settings.calendar.is_none() && settings.when_closed != WhenClosed::Reject {
                let why = "`when_closed` has no effect because the queue has no calendar and never closes";
                self.warning(
                    "closed_without_calendar",
                    spot(FindingSubject::Queue(*id), "when_closed"),
                    why,
                );
            }
        }
        self.circles("escalation_loop", "escalations move conversations in a loop", |why| {
            matches!(why, MoveReason::Escalation(_))
        });
        self.circles("closed_loop", "closed queues move conversations in a loop", |why| {
            why == MoveReason::Closed
        });
        self.mixed_circles();
    }

    /// Reports an error for each cycle of queues that pass conversations to one another. Only moves accepted by the
    /// filter `of_kind` are considered.
    fn circles(&mut self, code: &'static str, what: &str, of_kind: impl Fn(MoveReason) -> bool) {
        let mut edges: BTreeMap<QueueId, Vec<(QueueId, MoveReason)>> = BTreeMap::new();
        for (id, settings) in &self.policy.queues {
            edges.insert(*id, leads_to(settings).filter(|(_, why)| of_kind(*why)).collect());
        }
        for circle in circles(&edges) {
            let why = format!("{what}: {}", self.way(&circle));
            self.error(code, spot_of(circle[0].0, circle[0].1), why);
        }
    }

    /// Warns about cycles of queues in which some moves are escalations and others happen because a queue is closed.
    /// This is not an error, because the cycle ends when that queue opens.
    fn mixed_circles(&mut self) {
        let queues = self.policy.queues.iter();
        let edges = queues
            .map(|(id, settings)| (*id, leads_to(settings).collect()))
            .collect();
        for circle in circles(&edges) {
            let closed = circle.iter().filter(|(_, why)| *why == MoveReason::Closed).count();
            if closed > 0 && closed < circle.len() {
                let why = format!(
                    "escalations and closed queues move conversations in a loop: {}",
                    self.way(&circle)
                );
                self.warning("mixed_loop", spot_of(circle[0].0, circle[0].1), why);
            }
        }
    }

    fn way(&self, circle: &[(QueueId, MoveReason)]) -> String {
        let names = circle.iter().chain(circle.first()).map(|(id, _)| self.queue_name(*id));
        names.collect::<Vec<_>>().join(" → ")
    }
}

/// Finds cycles in the graph of moves between queues, using depth-first search. Each cycle is returned once, starting
/// at its lowest queue ID.
fn circles(edges: &BTreeMap<QueueId, Vec<(QueueId, MoveReason)>>) -> Vec<Vec<(QueueId, MoveReason)>> {
    let mut found: BTreeMap<Vec<QueueId>, Vec<(QueueId, MoveReason)>> = BTreeMap::new();
    let mut done: BTreeSet<QueueId> = BTreeSet::new();
    for start in edges.keys() {
        // The current path, with the index of the next edge to visit from each queue.
        let mut way: Vec<(QueueId, usize)> = vec![(*start, 0)];
        while let Some((id, next)) = way.last_mut() {
            let edge = edges.get(id).and_then(|edges| edges.get(*next)).copied();
            *next += 1;
            let Some((to, _)) = edge else {
                done.insert(*id);
                way.pop();
                continue;
            };
            if let Some(from) = way.iter().position(|(on_way, _)| *on_way == to) {
                let mut circle: Vec<(QueueId, MoveReason)> = way[from..]
                    .iter()
                    .map(|(id, next)| (*id, edges[id][next - 1].1))
                    .collect();
                let lowest = (0..circle.len()).min_by_key(|at| circle[*at].0).unwrap_or(0);
                circle.rotate_left(lowest);
                found
                    .entry(circle.iter().map(|(id, _)| *id).collect())
                    .or_insert(circle);
            } else if !done.contains(&to) {
                way.push((to, 0));
            }
        }
    }
    found.into_values().collect()
}
