//! Events that each generator records in a distributed run. The coordinator merges them to compute results that need a
//! global view.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::schedule::Layout;

/// A change in agent availability or queue length, or a customer's arrival.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Step {
    /// A change in an agent group's spare capacity. Holds the group index and the change, in conversations.
    Free(u32, i32),
    /// A change in a queue's length: the queue index and the difference.
    Wait(u32, i32),
    /// A customer's arrival: the conversation number and the customer class index.
    Start(u32, u32),
}

/// The events recorded by one generator. All times are in microseconds since the start of the run.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct EventLog {
    /// Arrivals and changes in availability or queue length, each with its time.
    pub steps: Vec<(u64, Step)>,
    /// The time at which each conversation first reached an agent, by conversation number.
    pub offered: BTreeMap<u32, u64>,
    /// The time at which each conversation was first closed or transferred, by conversation number.
    pub moved: BTreeMap<u32, u64>,
    /// Messages that the server rejected although the sender believed the conversation to be active. Each holds the
    /// conversation number, error code and time.
    pub refused: Vec<(u32, String, u64)>,
}

/// A customer who did not have to wait, because the queue was empty and an agent was available. Holds the conversation
/// number and its start time in microseconds.
pub(crate) type ImmediateMatch = (u32, u64);

/// Replays all generators' events in time order, and returns the customers who arrived to an empty queue while an agent
/// was available.
pub(crate) fn had_room(layout: &Layout, event_log: &[EventLog]) -> Vec<ImmediateMatch> {
    let mut steps: Vec<(u64, Step)> = event_log
        .iter()
        .flat_map(|event_log| &event_log.steps)
        .copied()
        .collect();
    // The sort must be stable to preserve the order of a generator's simultaneous events.
    steps.sort_by_key(|(at_us, _)| *at_us);
    let mut free = layout.places.clone();
    let mut waiting = vec![0; layout.queues];
    let mut found = Vec::new();
    for (at_us, step) in steps {
        match step {
            Step::Free(group, change) => free[group as usize] += i64::from(change),
            Step::Wait(queue, change) => waiting[queue as usize] += i64::from(change),
            Step::Start(number, class) => {
                let class = &layout.classes[class as usize];
                if waiting[class.queue] <= 0 && class.groups.iter().any(|group| free[*group] > 0) {
                    found.push((number, at_us));
                }
            }
        }
    }
    found
}

/// Separates unexpected message rejections from those explained by an earlier close or transfer. Returns the count of
/// unexpected rejections per error code, and the total of explained ones.
pub(crate) fn refusals(event_log: &[EventLog]) -> (BTreeMap<String, u64>, u64) {
    let (mut refused, mut overtaken) = (BTreeMap::new(), 0);
    for (number, code, at_us) in event_log.iter().flat_map(|event_log| &event_log.refused) {
        let moved = event_log
            .iter()
            .filter_map(|event_log| event_log.moved.get(number))
            .min();
        if moved.is_some_and(|moved_us| moved_us <= at_us) {
            overtaken += 1;
        } else {
            *refused.entry(code.clone()).or_default() += 1;
        }
    }
    (refused, overtaken)
}

#[cfg(test)]
mod tests {
    use super::super::schedule::ClassPlan;
    use super::*;

    #[test]
    fn immediate_matches_use_events_from_all_generators() {
        let layout = Layout {
            classes: vec![ClassPlan {
                plan: 0,
                tenant: 0,
                groups: vec![0],
                queue: 0,
            }],
            places: vec![1],
            queues: 1,
        };
        let customers = EventLog {
            steps: vec![
                (10, Step::Start(0, 0)),
                (10, Step::Wait(0, 1)),
                (20, Step::Wait(0, -1)),
                (30, Step::Start(1, 0)), // The only slot is occupied.
                (30, Step::Wait(0, 1)),
                (45, Step::Start(2, 0)), // The slot is free, but the queue is not empty.
                (45, Step::Wait(0, 1)),
                (50, Step::Wait(0, -1)),
                (55, Step::Wait(0, -1)),
                (70, Step::Start(3, 0)),
            ],
            ..EventLog::default()
        };
        let agents = EventLog {
            steps: vec![(15, Step::Free(0, -1)), (40, Step::Free(0, 1))],
            ..EventLog::default()
        };
        let found = had_room(&layout, &[customers, agents]);
        assert_eq!(found, [(0, 10), (3, 70)]);
    }

    #[test]
    fn rejection_after_remote_close_counts_as_overtaken() {
        let customers = EventLog {
            refused: vec![
                (7, "conversation_closed".to_owned(), 100),
                (8, "rate_limited".to_owned(), 100),
                (9, "rate_limited".to_owned(), 100),
            ],
            ..EventLog::default()
        };
        let agents = EventLog {
            moved: BTreeMap::from([(7, 90), (9, 110)]),
            ..EventLog::default()
        };
        let (refused, overtaken) = refusals(&[customers, agents]);
        assert_eq!(
            (refused, overtaken),
            (BTreeMap::from([("rate_limited".to_owned(), 2)]), 1)
        );
    }
}
