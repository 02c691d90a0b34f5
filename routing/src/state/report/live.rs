//! Queries for real-time KPIs.

use std::collections::BTreeMap;

use super::Report;
use crate::ids::{AgentId, ConversationId, Millis, QueueId};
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

    /// Returns how long each agent was signed in, available, busy and idle between `from_ms` and the current time
    /// `at_ms`.
    ///
    /// The totals include the interval in progress, but not older 15-minute intervals that have been evicted from
    /// memory.
    pub fn agents_time(&self, from_ms: Millis, at_ms: Millis) -> BTreeMap<AgentId, AgentTime> {
        let Report { rows, meters, .. } = &self.stored.report;
        let mut times: BTreeMap<AgentId, AgentTime> = BTreeMap::new();
        for (key, row) in rows.iter().filter(|(key, _)| key.quarter_ms >= from_ms) {
            if let Subject::Time { agent } = key.subject {
                times.entry(agent).or_default().add(&row.time);
            }
        }
        for (agent, meter) in meters.iter() {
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
