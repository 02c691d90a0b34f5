//! Reconstructs one day minute by minute from the rows of [`Subject::Load`].

use std::collections::{BTreeMap, BTreeSet};

use protocol::access::QueueScope;
use routing::ids::{ConversationId, CustomerId, Millis, QueueId};
use routing::platform::archive::Catalog;
use routing::report::{Load, Metrics, RowKey, Subject, quarter_hour_of};
use routing::view::Presence;
use runtime::error::EngineError;
use serde::{Deserialize, Serialize};

use super::presence::Change;
use super::rollup::Selection;
use super::source::{Source, decode};
use crate::store::report_rows::Family;

const MINUTE_MS: u64 = 60_000;

/// A time, and the change in the number of `(waiting, active)` conversations.
type LoadChange = (Millis, (i32, i32));

/// The activity of the conversations that started on one day.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct IntradayData {
    /// The counts of all queues together.
    pub all: Peaks,
    /// The counts of the conversations that entered each queue first.
    pub queues: BTreeMap<QueueId, Peaks>,
    /// The peak number of available agents in each minute.
    pub available: Vec<u32>,
    /// The longest waits, longest first.
    pub longest: Vec<LongWait>,
}

/// The peak number of conversations in each minute.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Peaks {
    /// The conversations that had not reached an agent yet.
    pub waiting: Vec<u32>,
    /// The conversations that had reached an agent and had not ended.
    pub serving: Vec<u32>,
}

/// A conversation's first wait for an agent.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LongWait {
    /// The conversation that waited.
    pub conversation: ConversationId,
    /// The conversation's customer.
    pub customer: CustomerId,
    /// The name or address that the customer gave.
    pub contact_name: Option<String>,
    /// The first queue that the conversation entered.
    pub queue: QueueId,
    /// The time at which the conversation started.
    pub started_at_ms: Millis,
    /// The time at which the conversation reached an agent, if it has.
    pub answered_at_ms: Option<Millis>,
    /// The time at which the conversation ended, if it has.
    pub ended_at_ms: Option<Millis>,
}

/// Collects the load rows of a period.
pub(crate) struct IntradayBuilder<'a> {
    from_ms: Millis,
    until_ms: Millis,
    scope: &'a QueueScope,
    /// Each queue's changes, in no order.
    changes: BTreeMap<QueueId, Vec<LoadChange>>,
    /// The longest finished waits.
    pub waits: Load,
}

impl<'a> IntradayBuilder<'a> {
    pub(crate) fn new(from_ms: Millis, until_ms: Millis, scope: &'a QueueScope) -> Self {
        Self {
            from_ms,
            until_ms,
            scope,
            changes: BTreeMap::new(),
            waits: Load::default(),
        }
    }

    /// Returns whether the report covers a conversation that started at `at_ms` and entered `queue` first.
    pub(crate) fn covers(&self, at_ms: Millis, queue: QueueId) -> bool {
        self.scope.contains(queue) && (quarter_hour_of(self.from_ms)..self.until_ms).contains(&quarter_hour_of(at_ms))
    }

    pub(crate) fn add(&mut self, key: &RowKey, metrics: &Metrics) {
        if let Subject::Load { queue, .. } = key.subject
            && self.covers(key.quarter_ms, queue)
        {
            let changes = metrics.load.changes.iter();
            let changes = changes.map(|(second, change)| (key.quarter_ms + u64::from(*second) * 1_000, *change));
            self.changes.entry(queue).or_default().extend(changes);
            metrics.load.longest.iter().for_each(|wait| self.waits.record(*wait));
        }
    }

    /// Like [`super::ReportBuilder::add_stored`].
    pub(crate) fn add_stored(
        &mut self,
        source: &dyn Source,
        index: u64,
        catalog: &Catalog,
    ) -> Result<bool, EngineError> {
        let selection = Selection {
            family: Family::Load,
            from_ms: quarter_hour_of(self.from_ms),
            until_ms: self.until_ms,
            group_of: &|_| None,
        };
        selection.read(source, (index, catalog), &mut |(key, metrics)| {
            self.add(&key, &decode::<Metrics>(&metrics.0)?);
            Ok(())
        })
    }

    /// Returns the report for the minutes before `now_ms`, without the longest waits. `presences` is in order of time
    /// and starts with each agent's presence at the start of the period.
    pub(crate) fn finish(self, presences: &[Change], now_ms: Millis) -> IntradayData {
        let minutes = (self.from_ms, self.until_ms.min(now_ms));
        // The last minute can extend beyond the period.
        let seconds = (quarter_hour_of(self.from_ms), minutes.1.saturating_add(MINUTE_MS));
        let peaks = |changes: Vec<LoadChange>| Peaks {
            waiting: peak_per_minute(minutes, changes.iter().map(|(at_ms, by)| (*at_ms, by.0))),
            serving: peak_per_minute(minutes, changes.iter().map(|(at_ms, by)| (*at_ms, by.1))),
        };
        let mut available = BTreeSet::new();
        let agents = presences.iter().filter_map(|(agent, at_ms, presence)| match presence {
            Presence::Available => available.insert(*agent).then_some((*at_ms, 1)),
            _ => available.remove(agent).then_some((*at_ms, -1)),
        });
        let of_queue =
            |(queue, changes): (&QueueId, &Vec<LoadChange>)| (*queue, peaks(sum_by_second(seconds, changes)));
        IntradayData {
            all: peaks(sum_by_second(seconds, self.changes.values().flatten())),
            queues: self.changes.iter().map(of_queue).collect(),
            available: peak_per_minute(minutes, agents),
            longest: Vec::new(),
        }
    }
}

/// Returns the net change in each second of a period, in order of time. A busy day has far more changes than seconds,
/// so this is faster than sorting them.
fn sum_by_second<'c>(
    (from_ms, until_ms): (Millis, Millis),
    changes: impl IntoIterator<Item = &'c LoadChange>,
) -> Vec<LoadChange> {
    let mut sums = vec![(0_i32, 0_i32); until_ms.saturating_sub(from_ms).div_ceil(1_000) as usize];
    for (at_ms, (waiting, active)) in changes {
        if let Some(sum) = sums.get_mut((at_ms.saturating_sub(from_ms) / 1_000) as usize) {
            *sum = (sum.0 + waiting, sum.1 + active);
        }
    }
    let seconds = (from_ms..until_ms).step_by(1_000).zip(sums);
    seconds.filter(|(_, sum)| *sum != (0, 0)).collect()
}

/// Returns the peak of a counter in each minute, given its changes in order of time. Changes at the same time count as
/// one.
fn peak_per_minute((from_ms, until_ms): (Millis, Millis), changes: impl Iterator<Item = (Millis, i32)>) -> Vec<u32> {
    let (mut changes, mut count) = (changes.peekable(), 0);
    let in_minute = |minute_ms: Millis| {
        let mut most = count;
        while let Some((at_ms, by)) = changes.next_if(|(at_ms, _)| *at_ms < minute_ms + MINUTE_MS) {
            count += by;
            if changes.peek().is_none_or(|next| next.0 != at_ms) {
                most = if at_ms <= minute_ms { count } else { most.max(count) };
            }
        }
        u32::try_from(most).unwrap_or(0)
    };
    (from_ms..until_ms).step_by(MINUTE_MS as usize).map(in_minute).collect()
}

#[cfg(test)]
mod tests {
    use routing::ids::AgentId;

    use super::*;

    #[test]
    fn each_minute_reports_its_peak_count() {
        let ms = |seconds: u64| 900_000 + seconds * 1_000;
        let scope = QueueScope::All;
        let mut day = IntradayBuilder::new(ms(0), ms(170), &scope);
        let changes = [
            (1, 5, (1, 0)),
            (2, 10, (1, 0)),
            (1, 10, (-1, 1)),
            (1, 65, (1, 0)),
            (2, 70, (-1, 0)),
            (1, 120, (0, -1)),
        ];
        for (queue, second, change) in changes {
            let (queue, mut metrics) = (QueueId(queue), Metrics::default());
            metrics.load.change(second, change);
            let (quarter_ms, subject) = (ms(0), Subject::Load { queue, hour: 0 });
            day.add(&RowKey { quarter_ms, subject }, &metrics);
        }
        let presences = [
            (AgentId(1), 0, Presence::Available),
            (AgentId(2), 1, Presence::Offline),
            (AgentId(1), ms(3), Presence::Available),
            (AgentId(1), ms(61), Presence::Draining),
        ];
        let day = day.finish(&presences, ms(170));
        assert_eq!((day.all.waiting, day.all.serving), (vec![1, 2, 1], vec![1, 1, 0]));
        assert_eq!(day.queues[&QueueId(2)].waiting, [1, 1, 0]);
        assert_eq!(day.available, [1, 1, 0]);
    }
}
