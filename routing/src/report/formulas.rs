//! The formulas that derive KPIs from the counters, as exact ratios.

use super::{AgentTime, Metrics};

/// The fixed-point scale of [`super::Work::attention`]. This value represents one millisecond of an agent's undivided
/// attention.
pub const ATTENTION_ONE: u64 = 1 << 16;

/// An exact fraction. A denominator of 0 means that there is no data, which is different from a value of zero.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Ratio {
    /// The numerator of the fraction.
    pub of: u128,
    /// The denominator of the fraction, or 0 if there is no data.
    pub all: u128,
}

impl Ratio {
    /// Creates the fraction `of` / `all`.
    pub fn new(of: impl Into<u128>, all: impl Into<u128>) -> Self {
        Self {
            of: of.into(),
            all: all.into(),
        }
    }

    /// Returns the ratio in thousandths, rounded to the nearest integer, or `None` if the denominator is 0.
    pub fn per_mille(self) -> Option<u64> {
        let doubled = self.of.saturating_mul(2_000).saturating_add(self.all);
        let rounded = doubled.checked_div(self.all.saturating_mul(2))?;
        Some(u64::try_from(rounded).unwrap_or(u64::MAX))
    }

    /// Returns the quotient rounded to the nearest integer, or `None` if the denominator is 0.
    pub fn mean(self) -> Option<u64> {
        let rounded = self.of.saturating_add(self.all / 2).checked_div(self.all)?;
        Some(u64::try_from(rounded).unwrap_or(u64::MAX))
    }
}

impl AgentTime {
    /// Returns the occupancy: handling time / (handling time + idle time).
    pub fn occupancy(&self) -> Ratio {
        Ratio::new(
            self.handling_ms,
            u128::from(self.handling_ms) + u128::from(self.idle_ms),
        )
    }
}

impl Metrics {
    /// Returns the number of conversations that needed an answer (the offered volume). It counts those that arrived or
    /// were moved into the queue, minus those that were moved out or snoozed.
    pub fn offered(&self) -> u64 {
        let v = &self.visits;
        v.arrived
            .saturating_add(v.moved_in)
            .saturating_sub(v.moved_out)
            .saturating_sub(v.snoozed)
    }

    /// Returns the service level among answered conversations only: answered within the SLA threshold / answered.
    pub fn service_level_answered(&self) -> Ratio {
        Ratio::new(self.visits.answered_within, self.visits.answered)
    }

    /// Returns the service level with every abandonment counted as a miss: answered within the SLA threshold /
    /// (answered + abandoned).
    pub fn service_level_abandon_negative(&self) -> Ratio {
        let v = &self.visits;
        Ratio::new(v.answered_within, u128::from(v.answered) + u128::from(v.abandoned))
    }

    /// Returns the default service level, which ignores abandonments within the SLA threshold: answered within the
    /// threshold / (answered + abandoned after the threshold).
    pub fn service_level(&self) -> Ratio {
        let v = &self.visits;
        let late = v.abandoned.saturating_sub(v.abandoned_within);
        Ratio::new(v.answered_within, u128::from(v.answered) + u128::from(late))
    }

    /// Returns the service level with early abandonments counted as successes. The formula is (answered or abandoned
    /// within the SLA threshold) / (answered + abandoned).
    pub fn service_level_abandon_positive(&self) -> Ratio {
        let v = &self.visits;
        Ratio::new(
            u128::from(v.answered_within) + u128::from(v.abandoned_within),
            u128::from(v.answered) + u128::from(v.abandoned),
        )
    }

    /// Returns the average speed of answer (ASA), the mean wait of answered conversations, in milliseconds.
    pub fn average_speed_of_answer_ms(&self) -> Ratio {
        Ratio::new(self.visits.answered_wait_ms, self.visits.answered)
    }

    /// Returns the average handle time (AHT) in milliseconds: (talk + hold + wrap-up time) / handled assignments.
    pub fn average_handling_time_ms(&self) -> Ratio {
        let w = &self.work;
        let all = u128::from(w.talk_ms) + u128::from(w.hold_ms) + u128::from(w.wrap_ms);
        Ratio::new(all, w.handled)
    }

    /// Returns the average handle time adjusted for concurrency, in milliseconds. While an agent has k conversations,
    /// each is charged 1/k of the elapsed time.
    pub fn attention_time_ms(&self) -> Ratio {
        let all = u128::from(self.work.handled) * u128::from(ATTENTION_ONE);
        Ratio::new(self.work.attention, all)
    }

    /// Returns the mean time to an agent's first reply, in milliseconds.
    pub fn first_reply_ms(&self) -> Ratio {
        Ratio::new(self.work.first_reply_ms, self.work.replied)
    }

    /// Returns the number of resolved conversations, whether or not an agent replied.
    pub fn resolved(&self) -> u64 {
        self.work
            .resolved_by_agent
            .saturating_add(self.work.resolved_without_agent)
    }

    /// Returns the mean time from the start of a conversation to its resolution, in milliseconds.
    pub fn full_resolution_ms(&self) -> Ratio {
        Ratio::new(self.work.resolution_ms, self.resolved())
    }

    /// Returns agent occupancy: handling time / (handling time + idle time).
    pub fn occupancy(&self) -> Ratio {
        self.time.occupancy()
    }

    /// Returns the share of the agents' capacity that was in use, weighted by time.
    pub fn utilization(&self) -> Ratio {
        Ratio::new(self.time.used_unit_ms, self.time.offered_unit_ms)
    }

    /// Returns the mean number of simultaneous conversations per agent. Time without any conversation is excluded.
    pub fn concurrency(&self) -> Ratio {
        Ratio::new(self.time.concurrency_ms, self.time.handling_ms)
    }

    /// Returns the abandonment rate, the share of incoming conversations whose customer left before an agent replied.
    pub fn abandonment(&self) -> Ratio {
        Ratio::new(self.visits.abandoned, self.offered())
    }

    /// Returns the abandonment rate, ignoring customers who left sooner than the queue's `short_abandon_ms`. They are
    /// excluded from both the numerator and the denominator.
    pub fn abandonment_without_short(&self) -> Ratio {
        let short = self.visits.short_abandoned;
        Ratio::new(
            self.visits.abandoned.saturating_sub(short),
            self.offered().saturating_sub(short),
        )
    }

    /// Returns the first contact resolution (FCR) rate: the share of resolved conversations whose customer did not make
    /// contact again. The rate is final once the tenant's `fcr_window_ms` has passed.
    pub fn first_contact_resolution(&self) -> Ratio {
        let resolved = self.resolved();
        Ratio::new(resolved.saturating_sub(self.work.repeated), resolved)
    }

    /// Returns the customer satisfaction (CSAT) score: ratings of 4 or 5 / all ratings.
    pub fn satisfaction(&self) -> Ratio {
        Ratio::new(self.work.satisfied, self.work.ratings)
    }

    /// Returns the share of closed conversations that were resolved after an agent replied.
    pub fn resolution_by_agent(&self) -> Ratio {
        Ratio::new(self.work.resolved_by_agent, self.work.closed)
    }

    /// Returns the share of closed conversations that were resolved without an agent's reply.
    pub fn resolution_without_agent(&self) -> Ratio {
        Ratio::new(self.work.resolved_without_agent, self.work.closed)
    }

    /// Returns the number of offers that agents accepted, declined or let expire. Offers that were withdrawn or taken
    /// by another agent are excluded.
    fn offers_ended(&self) -> u128 {
        let w = &self.work;
        u128::from(w.offers_accepted) + u128::from(w.offers_declined) + u128::from(w.offers_expired)
    }

    /// Returns the offer acceptance rate: accepted / (accepted + declined + expired).
    pub fn offer_acceptance(&self) -> Ratio {
        Ratio::new(self.work.offers_accepted, self.offers_ended())
    }

    /// Returns the offer timeout rate: expired / (accepted + declined + expired).
    pub fn offer_timeouts(&self) -> Ratio {
        Ratio::new(self.work.offers_expired, self.offers_ended())
    }

    /// Returns the share of assignments that ended with the conversation being requeued.
    pub fn requeues(&self) -> Ratio {
        Ratio::new(self.work.requeued, self.work.assignments)
    }

    /// Returns the transfer rate: (cold + warm transfers) / assignments.
    pub fn transfers(&self) -> Ratio {
        let both = u128::from(self.work.transferred_cold) + u128::from(self.work.transferred_warm);
        Ratio::new(both, self.work.assignments)
    }

    /// Returns how well agents matched the requested skills: skill levels met / skill levels requested.
    pub fn skill_match(&self) -> Ratio {
        Ratio::new(self.work.levels_met, self.work.levels_asked)
    }

    /// Measures the accuracy of median (P50) wait estimates. Returns the share of answered conversations that waited no
    /// longer than estimated, ideally 50%. Conversations without an estimate are excluded.
    pub fn coverage_p50(&self) -> Ratio {
        Ratio::new(self.visits.within_p50, self.visits.estimated)
    }

    /// Measures the accuracy of 90th percentile (P90) wait estimates. Returns the share of answered conversations that
    /// waited no longer than estimated, ideally 90%. Conversations without an estimate are excluded.
    pub fn coverage_p90(&self) -> Ratio {
        Ratio::new(self.visits.within_p90, self.visits.estimated)
    }
}

/// Returns Jain's fairness index, (Σx)² / (n Σx²) (Jain, Chiu and Hawe, 1984). It is 1 if all n values are equal, and
/// 1/n if only one is nonzero.
///
/// Ratios with a denominator of 0 are skipped. The others are truncated to millionths and capped at `u32::MAX`
/// millionths to avoid overflow.
pub fn jain_index(of: impl IntoIterator<Item = Ratio>) -> Ratio {
    let (mut n, mut sum, mut squares) = (0u128, 0u128, 0u128);
    for ratio in of {
        let Some(x) = ratio.of.saturating_mul(1_000_000).checked_div(ratio.all) else {
            continue;
        };
        let x = x.min(u128::from(u32::MAX));
        n += 1;
        sum += x;
        squares += x * x;
    }
    if n > 0 && squares == 0 {
        // All values are zero, and therefore equal.
        return Ratio { of: 1, all: 1 };
    }
    Ratio {
        of: sum.saturating_mul(sum),
        all: n.saturating_mul(squares),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::report::Visits;

    /// Checks each service level formula against the same 100 conversations: 70 answered within the SLA threshold, 20
    /// answered late and 10 abandoned within the threshold. Only the treatment of abandoned conversations differs.
    #[test]
    fn service_level_variants_treat_abandonment_differently() {
        let metrics = Metrics {
            visits: Visits {
                arrived: 100,
                answered: 90,
                answered_within: 70,
                abandoned: 10,
                abandoned_within: 10,
                ..Visits::default()
            },
            ..Metrics::default()
        };
        let shown = [
            metrics.service_level_answered(),
            metrics.service_level_abandon_negative(),
            metrics.service_level(),
            metrics.service_level_abandon_positive(),
        ]
        .map(Ratio::per_mille);
        assert_eq!(shown, [Some(778), Some(700), Some(778), Some(800)]);
        assert_eq!(metrics.service_level(), Ratio::new(70u64, 90u64));
        assert_eq!(metrics.abandonment().per_mille(), Some(100));
    }

    #[test]
    fn empty_metrics_have_no_ratios() {
        let nothing = Metrics::default();
        assert_eq!(nothing.service_level().per_mille(), None);
        assert_eq!(nothing.average_speed_of_answer_ms().mean(), None);
        assert_eq!(jain_index([]).per_mille(), None);
    }

    #[test]
    fn short_abandons_can_be_left_out() {
        let mut metrics = Metrics::default();
        metrics.visits.arrived = 20;
        metrics.visits.abandoned = 5;
        metrics.visits.short_abandoned = 2;
        assert_eq!(metrics.abandonment(), Ratio::new(5u64, 20u64));
        assert_eq!(metrics.abandonment_without_short(), Ratio::new(3u64, 18u64));
    }

    #[test]
    fn jain_index_ranges_from_one_over_n_to_one() {
        let half = Ratio::new(1u64, 2u64);
        let none = Ratio::new(0u64, 2u64);
        assert_eq!(jain_index([half, half, half]).per_mille(), Some(1_000));
        assert_eq!(jain_index([half, none, none, none]).per_mille(), Some(250));
        assert_eq!(jain_index([none, none]).per_mille(), Some(1_000));
        // An agent without data does not lower the index.
        assert_eq!(jain_index([half, Ratio::default(), half]).per_mille(), Some(1_000));
    }
}
