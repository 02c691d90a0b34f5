//! The names of the hard rules, and the reports that refer to them.

use std::fmt;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::contract::InvalidField;
use crate::Canceled;

/// A hard rule of a schedule.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum ScheduleRule {
    /// A shift lasts up to 24 hours, and its breaks lie within it, in order.
    MalformedShift,
    /// A shift belongs to an agent who can be scheduled.
    UnknownAgent,
    /// A shift starts within the week, in the agent's time zone.
    OutsideWeek,
    /// A shift covers one of the agent's skill groups.
    SkillGroup,
    /// An agent's shifts do not overlap.
    Overlap,
    /// An agent starts at most one shift per day.
    OneShiftPerDay,
    /// A shift does not overlap approved time off.
    TimeOff,
    /// A shift starts on one of the contract's weekdays.
    Weekdays,
    /// A shift starts within the contract's window, in minutes after midnight.
    StartTime,
    /// A shift's length is within the contract's limits, in minutes.
    ShiftLength,
    /// A shift has each of the contract's breaks within its window. The limit is the missing break's minutes.
    Breaks,
    /// The minimum rest between shifts, in minutes.
    MinRest,
    /// The minimum paid minutes per week.
    MinWeeklyMinutes,
    /// The maximum paid minutes per week.
    MaxWeeklyMinutes,
    /// The maximum number of working days per week.
    MaxDaysPerWeek,
    /// The maximum number of consecutive working days.
    MaxConsecutiveDays,
    /// The minimum number of consecutive days off.
    MinConsecutiveDaysOff,
}

impl fmt::Display for ScheduleRule {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::MalformedShift => "valid shift and break times",
            Self::UnknownAgent => "known agents only",
            Self::OutsideWeek => "shifts start within the week",
            Self::SkillGroup => "the agent's skill groups",
            Self::Overlap => "no overlapping shifts",
            Self::OneShiftPerDay => "one shift per day",
            Self::TimeOff => "approved time off",
            Self::Weekdays => "permitted weekdays",
            Self::StartTime => "permitted start times",
            Self::ShiftLength => "shift length",
            Self::Breaks => "required breaks",
            Self::MinRest => "minimum rest between shifts",
            Self::MinWeeklyMinutes => "minimum paid time per week",
            Self::MaxWeeklyMinutes => "maximum paid time per week",
            Self::MaxDaysPerWeek => "maximum working days per week",
            Self::MaxConsecutiveDays => "maximum consecutive working days",
            Self::MinConsecutiveDaysOff => "minimum consecutive days off",
        })
    }
}

/// A hard rule that a schedule breaks.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ScheduleViolation {
    /// The agent's ID.
    pub agent: String,
    /// The broken rule.
    pub rule: ScheduleRule,
    /// The start of the shift that breaks the rule. Null if the rule is about the whole week.
    pub shift_start_ms: Option<u64>,
    /// The rule's limit in minutes or days, if it has one.
    pub limit: Option<u32>,
    /// The schedule's value, in the unit of `limit`.
    pub actual: Option<u32>,
}

impl fmt::Display for ScheduleViolation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self
            .shift_start_ms
            .and_then(|at| jiff::Timestamp::from_millisecond(at as i64).ok())
        {
            Some(start) => write!(
                f,
                "the shift of {} at {start} breaks the rule \"{}\"",
                self.agent, self.rule
            )?,
            None => write!(f, "the week of {} breaks the rule \"{}\"", self.agent, self.rule)?,
        }
        match self.actual.zip(self.limit) {
            Some((actual, limit)) => write!(f, " ({actual}, but the limit is {limit})"),
            None => Ok(()),
        }
    }
}

/// A minimal set of rules that no week of one agent satisfies. Without any one of them, the others can be satisfied.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ScheduleConflict {
    /// The agent's ID.
    pub agent: String,
    /// The conflicting rules.
    pub rules: Vec<ScheduleRule>,
}

impl fmt::Display for ScheduleConflict {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "these rules of {} conflict: {}", self.agent, join(&self.rules, ", "))
    }
}

/// The reason why no schedule was generated.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ScheduleError {
    /// The input is out of range.
    #[error(transparent)]
    Invalid(#[from] InvalidField),
    /// No schedule exists. The list has one conflict for each of the first 20 affected agents.
    #[error("no schedule exists, because {}", join(.0, "; "))]
    Infeasible(Vec<ScheduleConflict>),
    /// The checker rejected the solver's result, which is a bug in kaiwa.
    #[error("the generated schedule failed verification: {}", join(.0, "; "))]
    Rejected(Vec<ScheduleViolation>),
    /// The search was canceled.
    #[error(transparent)]
    Canceled(#[from] Canceled),
}

fn join(items: &[impl ToString], separator: &str) -> String {
    items
        .iter()
        .map(ToString::to_string)
        .collect::<Vec<_>>()
        .join(separator)
}
