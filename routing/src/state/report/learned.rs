//! Statistics that routing uses: handle times of agents and queues, customer patience, recent service levels and daily
//! assignment counts.

use super::{Leg, ReportFold};
use crate::ids::{AgentId, Channel, Millis, QueueId};
use crate::report::{QUARTER_HOUR_MS, RowKey, Subject, quarter_hour_of};
use crate::settings::RoutingSettings;
use crate::state::rows::conversation::Conversation;
use crate::view::{HandleTimes, QueueRates, SPEED_LEVELS};
use std::sync::Arc;

/// Updates the exponential moving average `mean` with `sample`, which gets a weight of `1 / weight`. The result is
/// rounded to the nearest integer.
fn smoothed(mean: u64, sample: u64, weight: u64) -> u64 {
    let sum = u128::from(mean) * u128::from(weight - 1) + u128::from(sample) + u128::from(weight / 2);
    u64::try_from(sum / u128::from(weight)).unwrap_or(u64::MAX)
}

/// Returns the start of the tenant's local day that contains `at_ms`, in Unix milliseconds.
pub(super) fn day_of(routing: &RoutingSettings, at_ms: Millis) -> Millis {
    routing.day_start_ms(at_ms)
}

/// Adds a sample of `took_ms` to an agent's average handle time. A separate moving average is kept for each number of
/// concurrent conversations, and `at_once` selects which one to update.
fn observe(speeds: &mut HandleTimes, at_once: u64, took_ms: u64) {
    let level = usize::try_from(at_once.max(1) - 1).map_or(SPEED_LEVELS - 1, |level| level.min(SPEED_LEVELS - 1));
    speeds.handle_ms[level] = match speeds.seen[level] {
        0 => took_ms,
        _ => smoothed(speeds.handle_ms[level], took_ms, 8),
    };
    speeds.seen[level] = speeds.seen[level].saturating_add(1);
}

impl ReportFold<'_> {
    /// Updates an agent's average handle times with a completed assignment (`leg`).
    pub(super) fn learn_from(&mut self, agent: AgentId, leg: &Leg) {
        let working_ms = leg.talk_ms + leg.wrap_ms;
        if working_ms == 0 {
            return;
        }
        // The agent's mean number of concurrent conversations, rounded to the nearest integer.
        let at_once = (leg.crowd_ms + working_ms / 2) / working_ms;
        if let Some(row) = self.agent_mut(agent) {
            let mut speeds = *row.speeds;
            observe(&mut speeds, at_once, working_ms);
            row.speeds = Arc::new(speeds);
        }
    }

    /// Updates the queue's average handle time with a completed assignment (`leg`). The handle time includes wrap-up
    /// but not pauses.
    pub(super) fn learn_slot(&mut self, row: &Conversation, leg: &Leg) {
        let took_ms = leg.talk_ms + leg.wrap_ms;
        let Some(queue) = row.queue else { return };
        self.rates(queue, |rates| {
            rates.handle_ms = match rates.handled {
                0 => took_ms,
                _ => smoothed(rates.handle_ms, took_ms, 16),
            };
            rates.handled = rates.handled.saturating_add(1);
        });
    }

    /// Updates a queue's recent service level and its estimate of customer patience (how long customers wait before
    /// giving up). Called when a customer is answered or abandons the queue.
    ///
    /// Mean patience is estimated as the total waiting time per abandonment. This assumes exponentially distributed
    /// patience, with answered waits as censored observations (Brown et al. 2005, §5). The sum of all waits between two
    /// abandonments is one sample.
    pub(super) fn learn_wait(&mut self, queue: Option<QueueId>, waited_ms: u64, abandoned: bool) {
        let Some(queue) = queue.filter(|queue| self.queue(*queue).is_some()) else {
            return;
        };
        let waited = self.report.waited_ms.entry(queue).or_default();
        *waited = waited.saturating_add(waited_ms);
        if abandoned {
            let sample = self.report.waited_ms.remove(&queue).unwrap_or_default().max(1);
            self.rates(queue, |rates| {
                rates.patience_ms = match rates.patience_ms {
                    0 => sample,
                    mean => smoothed(mean, sample, 16),
                };
            });
        }
        self.recent(queue);
    }

    /// Recomputes the queue's service level over the current and previous 15-minute intervals. Abandonments within the
    /// SLA threshold are ignored.
    pub(super) fn recent(&mut self, queue: QueueId) {
        let quarter_ms = quarter_hour_of(self.at_ms);
        let (mut offered, mut within) = (0u64, 0u64);
        let channel = Arc::new(Channel(String::new()));
        let of = Some(queue);
        for quarter_ms in [Some(quarter_ms), quarter_ms.checked_sub(QUARTER_HOUR_MS)]
            .into_iter()
            .flatten()
        {
            let subject = Subject::Visits {
                queue: of,
                channel: channel.clone(),
            };
            let of_queue = |subject: &Subject| matches!(subject, Subject::Visits { queue, .. } if *queue == of);
            let rows = self.report.rows.iter_from(RowKey { quarter_ms, subject });
            let rows = rows.take_while(|(key, _)| key.quarter_ms == quarter_ms && of_queue(&key.subject));
            for (_, row) in rows {
                let visits = &row.visits;
                offered += visits.answered + visits.abandoned.saturating_sub(visits.abandoned_within);
                within += visits.answered_within;
            }
        }
        let as_u32 = |n: u64| u32::try_from(n).unwrap_or(u32::MAX);
        self.rates(queue, |rates| {
            rates.recent_offered = as_u32(offered);
            rates.recent_within = as_u32(within);
        });
    }

    /// Updates a queue's statistics, if the queue still exists.
    fn rates(&mut self, queue: QueueId, change: impl FnOnce(&mut QueueRates)) {
        let Some(row) = self.queue(queue) else { return };
        let mut rates = row.rates;
        change(&mut rates);
        if rates != row.rates {
            let mut row = row.clone();
            Arc::make_mut(&mut row).rates = rates;
            self.changes.queues.insert(queue, Some(row));
        }
    }

    /// Counts an assignment toward the agent's daily total.
    pub(super) fn given_to(&mut self, agent: AgentId) {
        let today_ms = day_of(self.routing, self.at_ms);
        if let Some(row) = self.agent_mut(agent) {
            if row.today_since_ms != today_ms {
                row.today_since_ms = today_ms;
                row.handled_today = 0;
            }
            row.handled_today = row.handled_today.saturating_add(1);
        }
    }

    /// Resets the agent's daily assignment count if a new day has started.
    pub(super) fn begin_day(&mut self, agent: AgentId) {
        let today_ms = day_of(self.routing, self.at_ms);
        let stale = self.agent(agent);
        if stale.is_some_and(|row| row.handled_today > 0 && row.today_since_ms != today_ms)
            && let Some(row) = self.agent_mut(agent)
        {
            row.today_since_ms = today_ms;
            row.handled_today = 0;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const DAY_MS: u64 = 24 * 3_600_000;

    #[test]
    fn days_follow_configured_starts_then_24_hour_periods() {
        let utc = RoutingSettings::default();
        assert_eq!(day_of(&utc, 0), 0);
        assert_eq!(day_of(&utc, DAY_MS * 3 + 5), DAY_MS * 3);
        let (first, short) = (15 * 3_600_000, 15 * 3_600_000 + 23 * 3_600_000);
        let zoned = RoutingSettings {
            day_starts_ms: vec![first, short],
            ..RoutingSettings::default()
        };
        assert_eq!(day_of(&zoned, first - 1), 0, "before the first: UTC");
        assert_eq!(day_of(&zoned, first), first);
        assert_eq!(day_of(&zoned, short - 1), first);
        assert_eq!(day_of(&zoned, short), short);
        assert_eq!(day_of(&zoned, short + DAY_MS), short + DAY_MS);
    }

    #[test]
    fn handle_times_are_tracked_per_concurrency_level() {
        let mut speeds = HandleTimes::default();
        observe(&mut speeds, 0, 1);
        observe(&mut speeds, 2, 80);
        observe(&mut speeds, 2, 160);
        observe(&mut speeds, 99, 7);
        assert_eq!(speeds.handle_ms, [1, 90, 0, 0, 0, 0, 0, 7]);
        assert_eq!(speeds.seen, [1, 2, 0, 0, 0, 0, 0, 1]);
    }
}
