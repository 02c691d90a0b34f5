//! Queries for real-time KPIs.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::Report;
use crate::ids::{AgentId, Channel, ConversationId, Millis, QueueId};
use crate::report::{AgentTime, Metrics, RowKey, Subject};
use crate::state::rows::tenant::Tenant;
use crate::util::chunked_map::ChunkedMap;
use crate::view::QueueRates;

/// A summary of the conversations that are waiting in one queue at one priority.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct WaitingClass {
    /// The number of conversations that are waiting or have a pending offer.
    pub waiting: u32,
    /// The time at which the oldest of these conversations began to wait.
    pub oldest_since_ms: Millis,
}

/// A copy of the rows of [`Tenant::report`].
#[derive(Clone, Debug, Default)]
pub struct RecentReport(ChunkedMap<RowKey, Metrics>);

impl RecentReport {
    /// Returns the rows, ordered by 15-minute interval.
    pub fn iter(&self) -> impl Iterator<Item = (&RowKey, &Metrics)> {
        self.0.iter().map(|(key, row)| (key, &**row))
    }
}

/// Returns the subject that sorts before all others.
fn first_subject() -> Subject {
    Subject::Queue {
        queue: None,
        channel: Arc::new(Channel(String::new())),
    }
}

impl Tenant {
    /// Returns a cheap copy of [`Self::report`], which can be read without holding the state.
    pub fn recent_report(&self) -> RecentReport {
        RecentReport(self.stored.report.rows.clone())
    }

    /// Returns the recent KPI metrics that are still in memory, ordered by 15-minute interval.
    ///
    /// They cover the current interval, the previous [`crate::limits::RETAINED_REPORT_INTERVALS`] intervals, and late
    /// updates to older ones. Agents' time metrics can lag, because they are updated only when the agent's status or
    /// load changes or an interval ends.
    pub fn report(&self) -> impl Iterator<Item = (&RowKey, &Metrics)> {
        self.stored.report.rows.iter().map(|(key, row)| (key, &**row))
    }

    /// Returns the rows of [`Self::report`] from `from_ms` on whose subject is a queue or the customers of a channel.
    /// Its cost does not depend on the number of agents.
    pub fn report_of_queues(&self, from_ms: Millis) -> impl Iterator<Item = (&RowKey, &Metrics)> {
        let visits = Subject::Visits {
            queue: None,
            channel: Arc::new(Channel(String::new())),
        };
        let queues = self.report_range(from_ms, first_subject(), |subject| {
            matches!(subject, Subject::Queue { .. })
        });
        queues.chain(self.report_range(from_ms, visits, |subject| {
            matches!(subject, Subject::Visits { .. } | Subject::Customers { .. })
        }))
    }

    /// Returns the rows of each interval from `from_ms` on, starting at the subject `first` and while `is_wanted`.
    fn report_range(
        &self,
        from_ms: Millis,
        first: Subject,
        is_wanted: fn(&Subject) -> bool,
    ) -> impl Iterator<Item = (&RowKey, &Metrics)> {
        self.report_intervals(from_ms).flat_map(move |quarter_ms| {
            let subject = first.clone();
            let rows = self.stored.report.rows.iter_from(RowKey { quarter_ms, subject });
            rows.take_while(move |(key, _)| key.quarter_ms == quarter_ms && is_wanted(&key.subject))
                .map(|(key, row)| (key, &**row))
        })
    }

    /// Returns the starts of the intervals from `from_ms` on that have rows.
    fn report_intervals(&self, from_ms: Millis) -> impl Iterator<Item = Millis> {
        let first_from = |quarter_ms| {
            let subject = first_subject();
            let mut rows = self.stored.report.rows.iter_from(RowKey { quarter_ms, subject });
            rows.next().map(|(key, _)| key.quarter_ms)
        };
        std::iter::successors(first_from(from_ms), move |start_ms| {
            first_from(start_ms.checked_add(1)?)
        })
    }

    /// Returns how long each agent, or each of `only`, was signed in, available, busy and idle between `from_ms` and
    /// the current time `at_ms`.
    ///
    /// The totals include the interval in progress, but not older 15-minute intervals that have been evicted from
    /// memory.
    pub fn agents_time(
        &self,
        from_ms: Millis,
        at_ms: Millis,
        only: Option<&BTreeSet<AgentId>>,
    ) -> BTreeMap<AgentId, AgentTime> {
        let Report { rows, meters, .. } = &self.stored.report;
        let (rows, meters): (Vec<_>, Vec<_>) = match only {
            None => {
                let first = Subject::Time { agent: AgentId(0) };
                let rows = self.report_range(from_ms, first, |subject| matches!(subject, Subject::Time { .. }));
                let rows = rows.filter_map(|(key, row)| match key.subject {
                    Subject::Time { agent } => Some((agent, row)),
                    _ => None,
                });
                (rows.collect(), meters.iter().collect())
            }
            Some(agents) => {
                let of_interval = |quarter_ms| {
                    agents.iter().filter_map(move |&agent| {
                        let subject = Subject::Time { agent };
                        Some((agent, &**rows.get(&RowKey { quarter_ms, subject })?))
                    })
                };
                let meters = agents.iter().filter_map(|agent| Some((agent, meters.get(agent)?)));
                (
                    self.report_intervals(from_ms).flat_map(of_interval).collect(),
                    meters.collect(),
                )
            }
        };
        let mut times: BTreeMap<AgentId, AgentTime> = BTreeMap::new();
        for (agent, row) in rows {
            times.entry(agent).or_default().add(&row.time);
        }
        for (agent, meter) in meters {
            let span_ms = at_ms.saturating_sub(meter.at_ms.max(from_ms));
            meter.time(span_ms, times.entry(*agent).or_default());
        }
        times
    }

    /// Returns a summary of the waiting conversations for each `(queue, priority)` pair, in ascending order. This reads
    /// an index and does not scan conversations.
    pub fn waiting_classes(&self) -> impl Iterator<Item = ((QueueId, u8), WaitingClass)> {
        self.index.queues.iter().flat_map(|(queue, now)| {
            now.classes.iter().filter_map(|(priority, class)| {
                let &(oldest_since_ms, ..) = class.first()?;
                let waiting = u32::try_from(class.len()).unwrap_or(u32::MAX);
                let class = WaitingClass {
                    waiting,
                    oldest_since_ms,
                };
                Some(((*queue, *priority), class))
            })
        })
    }

    /// Returns up to `most` of the longest-waiting conversations in a queue, oldest first, each with the time at which
    /// it began to wait.
    pub fn longest_waiting(&self, queue: QueueId, most: usize) -> Vec<(Millis, ConversationId)> {
        let oldest = self.index.queues.get(&queue).map(|now| now.oldest_of_all(most));
        oldest
            .into_iter()
            .flatten()
            .map(|(since_ms, _, id)| (since_ms, id))
            .collect()
    }

    /// Returns the IDs of a queue's waiting and offered conversations, by priority and then oldest first.
    pub fn conversations_in_queue(&self, queue: QueueId) -> impl Iterator<Item = ConversationId> {
        let classes = self
            .index
            .queues
            .get(&queue)
            .into_iter()
            .flat_map(|now| now.classes.values());
        classes.flatten().map(|(_, _, id)| *id)
    }

    /// Returns a queue's observed handle time, customer patience and recent service level, or `None` if the queue does
    /// not exist.
    pub fn rates(&self, queue: QueueId) -> Option<QueueRates> {
        self.stored.queues.get(&queue).map(|row| row.rates)
    }
}
