//! Lays one agent's presence history over their shifts.

use std::collections::BTreeSet;
use std::ops::Range;

use planning::schedule::Shift;
use routing::ids::Millis;
use routing::view::Presence;
use serde::Serialize;
use utoipa::ToSchema;

/// What the published schedule expects of an agent.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub(crate) enum ScheduledActivity {
    /// The agent is on a shift and should take conversations.
    Work,
    /// The agent is on a break within a shift.
    Break,
    /// The agent has no shift.
    Off,
}

impl ScheduledActivity {
    pub(super) fn at(shifts: &[&Shift], at_ms: Millis) -> Self {
        match shifts
            .iter()
            .find(|shift| (shift.start_ms..shift.end_ms).contains(&at_ms))
        {
            Some(shift) if shift.working_periods().any(|period| period.contains(&at_ms)) => Self::Work,
            Some(_) => Self::Break,
            None => Self::Off,
        }
    }

    pub(super) fn is_met_by(self, presence: &Presence) -> bool {
        (self == Self::Work) == is_working(presence)
    }
}

/// Ignores a lost connection during its grace period, so that reloading the page is no deviation.
fn chosen_status(presence: &Presence) -> &Presence {
    match presence {
        Presence::Disconnected { was, .. } => was,
        _ => presence,
    }
}

fn is_working(presence: &Presence) -> bool {
    matches!(chosen_status(presence), Presence::Available | Presence::Draining)
}

/// Returns the times at which the scheduled activity changes.
pub(super) fn boundaries(shifts: &[&Shift]) -> BTreeSet<Millis> {
    let breaks = shifts
        .iter()
        .flat_map(|shift| &shift.breaks)
        .flat_map(|pause| [pause.start_ms, pause.end_ms]);
    shifts
        .iter()
        .flat_map(|shift| [shift.start_ms, shift.end_ms])
        .chain(breaks)
        .collect()
}

/// A period in which neither an agent's scheduled activity nor their status changed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, ToSchema)]
pub(crate) struct AdherenceInterval {
    /// The start, in Unix milliseconds.
    pub start_ms: u64,
    /// The exclusive end.
    pub end_ms: u64,
    /// What the agent was scheduled to do.
    pub scheduled: ScheduledActivity,
    /// The agent's status.
    pub presence: Presence,
    /// Whether the status matches the schedule, or differs for no longer than the grace period.
    pub adherent: bool,
}

/// Returns the intervals of `period` in which the agent was on a shift or working.
///
/// `history` holds the agent's presence changes, oldest first. The agent is offline before the first one.
pub(super) fn intervals(
    shifts: &[&Shift],
    history: &[(Millis, Presence)],
    period: &Range<Millis>,
    grace_ms: Millis,
) -> Vec<AdherenceInterval> {
    let mut edges = boundaries(shifts);
    edges.extend(history.iter().map(|(at_ms, _)| *at_ms));
    edges.retain(|at_ms| period.contains(at_ms));
    edges.extend([period.start, period.end]);
    let mut intervals: Vec<AdherenceInterval> = Vec::new();
    for (&start_ms, &end_ms) in edges.iter().zip(edges.iter().skip(1)) {
        let known = &history[..history.partition_point(|(at_ms, _)| *at_ms <= start_ms)];
        let presence = known
            .last()
            .map_or(Presence::Offline, |(_, presence)| chosen_status(presence).clone());
        let scheduled = ScheduledActivity::at(shifts, start_ms);
        let adherent = scheduled.is_met_by(&presence);
        match intervals.last_mut() {
            Some(last) if last.scheduled == scheduled && last.presence == presence => last.end_ms = end_ms,
            _ => intervals.push(AdherenceInterval {
                start_ms,
                end_ms,
                scheduled,
                presence,
                adherent,
            }),
        }
    }
    for run in intervals.chunk_by_mut(|a, b| a.adherent == b.adherent) {
        if run[run.len() - 1].end_ms - run[0].start_ms <= grace_ms {
            run.iter_mut().for_each(|interval| interval.adherent = true);
        }
    }
    intervals.retain(|interval| interval.scheduled != ScheduledActivity::Off || is_working(&interval.presence));
    intervals
}

/// Adherence and conformance, with the durations that they are computed from.
#[derive(Clone, Debug, Default, PartialEq, Serialize, ToSchema)]
pub(crate) struct AdherenceTotals {
    /// The time on shifts, including breaks, in milliseconds.
    pub scheduled_ms: u64,
    /// The part of `scheduled_ms` that was in adherence.
    pub adherent_ms: u64,
    /// The time on shifts without breaks.
    pub scheduled_work_ms: u64,
    /// The time spent available or finishing conversations, whether on a shift or not.
    pub worked_ms: u64,
    /// `adherent_ms / scheduled_ms`, or null if nothing was scheduled.
    pub adherence: Option<f64>,
    /// `worked_ms / scheduled_work_ms`, or null if no work was scheduled. It can exceed 1.
    pub conformance: Option<f64>,
}

impl AdherenceTotals {
    pub(super) fn add(&mut self, intervals: &[AdherenceInterval]) {
        for interval in intervals {
            let length_if = |counts: bool| u64::from(counts) * (interval.end_ms - interval.start_ms);
            let is_on_shift = interval.scheduled != ScheduledActivity::Off;
            self.scheduled_ms += length_if(is_on_shift);
            self.adherent_ms += length_if(is_on_shift && interval.adherent);
            self.scheduled_work_ms += length_if(interval.scheduled == ScheduledActivity::Work);
            self.worked_ms += length_if(is_working(&interval.presence));
        }
        let ratio = |part: u64, whole: u64| (whole > 0).then(|| part as f64 / whole as f64);
        self.adherence = ratio(self.adherent_ms, self.scheduled_ms);
        self.conformance = ratio(self.worked_ms, self.scheduled_work_ms);
    }
}

#[cfg(test)]
mod tests {
    use Presence::{Available, Draining, Offline};
    use planning::schedule::ShiftBreak;

    use super::*;

    /// Returns the scheduled, adherent, scheduled working and worked time of a shift `100..200` with a break `140..160`.
    fn measure(history: &[(Millis, Presence)], period: Range<Millis>, grace_ms: Millis) -> [u64; 4] {
        let shift = Shift {
            agent: "a".to_owned(),
            group: "g".to_owned(),
            start_ms: 100,
            end_ms: 200,
            breaks: vec![ShiftBreak {
                start_ms: 140,
                end_ms: 160,
                paid: false,
            }],
        };
        let mut totals = AdherenceTotals::default();
        totals.add(&intervals(&[&shift], history, &period, grace_ms));
        [
            totals.scheduled_ms,
            totals.adherent_ms,
            totals.scheduled_work_ms,
            totals.worked_ms,
        ]
    }

    fn lunch() -> Presence {
        Presence::Away("Lunch".to_owned())
    }

    #[test]
    fn working_a_whole_shift_late_lowers_adherence_but_not_conformance() {
        let history = [
            (110, Available),
            (145, Draining),
            (150, lunch()),
            (170, Available),
            (210, Offline),
        ];
        assert_eq!(measure(&history, 0..300, 0), [100, 70, 80, 80]);
        assert_eq!(measure(&history, 0..145, 0), [45, 30, 40, 35]);
        assert_eq!(measure(&history, 145..300, 0), [55, 40, 40, 45]);
    }

    #[test]
    fn grace_period_applies_to_a_whole_deviation() {
        let history = [
            (105, lunch()),
            (110, Available),
            (140, lunch()),
            (165, Available),
            (200, Offline),
        ];
        assert_eq!(
            [4, 5, 9, 10].map(|grace| measure(&history, 0..300, grace)[1]),
            [85, 90, 90, 100]
        );
    }

    #[test]
    fn lost_connection_counts_only_after_the_sign_out() {
        let lost = Presence::Disconnected {
            until_ms: 130,
            was: Box::new(Available),
        };
        assert_eq!(
            measure(&[(0, Available), (120, lost), (130, Offline)], 100..140, 0),
            [40, 30, 40, 30]
        );
        assert_eq!(measure(&[], 100..140, 0), [40, 0, 40, 0]);
    }
}
