//! Service level agreements (SLAs): the clocks that measure a conversation against the targets of its
//! [policy](crate::settings::SlaPolicy), and their results.
//!
//! Clocks count *business time*: the milliseconds during which the policy's calendar is open, or all time if the policy
//! has no calendar. `docs/administrators/sla.md` defines when each clock runs.
//!
//! SLA policies are part of the routing policy. Each conversation's row holds one clock per metric and a copy of its
//! policy's terms, and `state/conversation/sla.rs` updates them after each command. New business hours never change the past
//! (`sla/business_time.rs`). A changed policy or calendar reaches open conversations in batches
//! (`state/conversation/sla/review.rs`).
//!
//! A conversation has one SLA timer, which is never postponed: firing early is cheaper than moving it with every
//! message.

pub(crate) mod business_time;
pub(crate) mod clock;
mod encoding;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::ids::{CalendarId, Millis};
pub use crate::settings::SlaMetric;

/// A notice that a deadline is near or has passed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum SlaAlert {
    /// The policy's `warning_percent` of the target has elapsed.
    Warning,
    /// The whole target has elapsed.
    Breach,
}

/// The state of an SLA target. Later variants need attention more urgently.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum SlaStatus {
    /// The clock has stopped, and the target was never breached.
    Met,
    /// The clock has stopped, and the target was breached at least once.
    Missed,
    /// The clock is paused, because the conversation is pending, snoozed or assigned to a bot.
    Paused,
    /// The clock is running.
    Active,
    /// The clock is running, and has passed the warning threshold.
    AtRisk,
    /// The clock is running, and has passed the deadline.
    Breached,
}

/// Whether a clock is counting.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum ClockState {
    #[default]
    Stopped,
    Paused,
    /// `since_ms` is the business time, not the Unix time, at which the clock started or resumed.
    Running {
        since_ms: u64,
    },
}

/// The progress and results of one metric in one conversation.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SlaClock {
    /// The target in milliseconds of business time, or `None` if the policy sets none for this metric.
    pub target_ms: Option<u64>,
    /// The deadline in Unix milliseconds. It is set while the clock runs toward a target, and stays after a breach.
    pub due_ms: Option<Millis>,
    /// How often the target was met. The first response and the resolution count at most once.
    pub met: u32,
    /// How often the target was breached. The first response and the resolution count at most once.
    pub breached: u32,
    /// The time of the first breach, or else the time at which the target was last met, in Unix milliseconds.
    pub decided_at_ms: Option<Millis>,
    pub(crate) state: ClockState,
    /// The business time that was counted before the clock last started, paused or stopped.
    pub(crate) counted_ms: u64,
    /// The latest alert of the current measurement.
    pub(crate) alert: Option<SlaAlert>,
}

impl SlaClock {
    /// Returns `Some(false)` if the target was ever breached, `Some(true)` if it was only met, and `None` if there is
    /// no result.
    pub fn is_met(&self) -> Option<bool> {
        (self.met > 0 || self.breached > 0).then_some(self.breached == 0)
    }

    /// Returns the clock's status, or `None` if it has neither a pending target nor a result.
    pub fn status(&self) -> Option<SlaStatus> {
        match (self.target_ms, self.state, self.alert) {
            (None, ..) | (_, ClockState::Stopped, _) => match self.is_met()? {
                true => Some(SlaStatus::Met),
                false => Some(SlaStatus::Missed),
            },
            (_, ClockState::Paused, _) => Some(SlaStatus::Paused),
            (.., None) => Some(SlaStatus::Active),
            (.., Some(SlaAlert::Warning)) => Some(SlaStatus::AtRisk),
            (.., Some(SlaAlert::Breach)) => Some(SlaStatus::Breached),
        }
    }

    /// Returns the deadline in Unix milliseconds if the clock is running. It is in the past after a breach.
    pub fn running_due_ms(&self) -> Option<Millis> {
        self.due_ms.filter(|_| self.status() >= Some(SlaStatus::Active))
    }

    /// Returns the business time by which a stopped clock exceeded its target, in milliseconds. A metric that repeats
    /// does not keep it, because its clock is cleared for the next measurement.
    pub fn missed_by_ms(&self) -> Option<u64> {
        let is_missed = self.state == ClockState::Stopped && self.alert == Some(SlaAlert::Breach);
        let excess_ms = self.counted_ms.saturating_sub(self.target_ms?);
        (is_missed && excess_ms > 0).then_some(excess_ms)
    }

    /// Returns the business time that is left on a paused clock, in milliseconds. It is 0 after a breach.
    pub fn remaining_ms(&self) -> Option<u64> {
        let target_ms = self.target_ms.filter(|_| self.state == ClockState::Paused)?;
        match self.alert {
            Some(SlaAlert::Breach) => Some(0),
            _ => Some(target_ms.saturating_sub(self.counted_ms)),
        }
    }
}

/// A conversation's SLA. It holds a copy of its policy's terms, so the results outlive the policy.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ConversationSla {
    /// The name of the policy that applies, or that applied last.
    pub policy: String,
    /// The name of the policy under which the first breach occurred.
    pub(crate) breached_policy: Option<String>,
    /// The calendar whose business hours count, or `None` if all time counts.
    pub calendar: Option<CalendarId>,
    /// Whether a policy still applies. Without one, the clocks are paused and have no targets.
    pub(crate) has_policy: bool,
    pub(crate) warning_percent: u8,
    #[serde(with = "encoding")]
    pub(crate) clocks: [SlaClock; SlaMetric::ALL.len()],
}

impl ConversationSla {
    /// Returns the policy that reports attribute the conversation to. A breach often leads to a higher priority and thus
    /// to another policy, which is not to blame for it.
    pub fn reported_policy(&self) -> &str {
        self.breached_policy.as_ref().unwrap_or(&self.policy)
    }

    /// Returns the clock of `metric`.
    pub fn clock(&self, metric: SlaMetric) -> &SlaClock {
        &self.clocks[metric as usize]
    }

    /// Returns the most urgent status of the clocks, or `None` if there is neither a pending target nor a result.
    pub fn status(&self) -> Option<SlaStatus> {
        self.clocks.iter().filter_map(SlaClock::status).max()
    }

    /// Returns whether a running clock has passed its warning threshold or its deadline.
    pub fn is_at_risk(&self) -> bool {
        self.status() >= Some(SlaStatus::AtRisk)
    }

    /// Returns the value of the `sla` field in conditions, or `None` if there is no status.
    pub fn condition_value(&self) -> Option<&'static str> {
        Some(match (self.status()?, self.is_met()) {
            (SlaStatus::AtRisk, _) => "at_risk",
            (_, Some(false)) => "breached",
            _ => "on_track",
        })
    }

    /// Returns the earliest deadline of the running clocks, in Unix milliseconds. It is in the past after a breach.
    pub fn due_ms(&self) -> Option<Millis> {
        self.clocks.iter().filter_map(SlaClock::running_due_ms).min()
    }

    /// Returns `Some(false)` if any target was breached, `Some(true)` if targets were only met, and `None` if there is
    /// no result.
    pub fn is_met(&self) -> Option<bool> {
        self.clocks.iter().filter_map(SlaClock::is_met).min()
    }
}
