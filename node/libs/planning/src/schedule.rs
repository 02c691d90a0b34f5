//! Shifts with breaks that cover a staffing requirement, under contracts, rest rules, time off and preferences.
//!
//! [`solve()`] generates one week, [`check()`] verifies any shifts against the hard rules, and [`coverage()`] compares them
//! with the requirement. All times lie on one continuous timeline, so overnight shifts, daylight saving time and agents
//! in other time zones need no special handling. [`roster`] describes the search.
//!
//! # Example
//!
//! ```
//! use planning::Control;
//! use planning::schedule::{self, ScheduleProblem, SolveOptions};
//!
//! let zone = jiff::tz::TimeZone::get("Europe/Berlin")?;
//! let night = "start,end,group,agents\n2027-01-06 22:00,2027-01-07 06:30,support,1";
//! let problem = ScheduleProblem {
//!     week_start: "2027-01-04".parse()?,
//!     requirements: schedule::read_requirements(night, &zone)?,
//!     agents: schedule::read_agents("agent,groups\nada,support", &zone)?,
//!     adjacent_shifts: Vec::new(),
//!     time_zone: zone,
//! };
//! let shifts = schedule::solve(&problem, &SolveOptions::default(), &Control::default())?;
//! // Only Ada's breaks are uncovered.
//! assert_eq!(schedule::coverage(&problem, &shifts)[0].understaffed_hours, 1.0);
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```

mod check;
mod contract;
mod coverage;
mod encode;
mod files;
mod problem;
pub mod roster;
mod rules;
mod solve;
#[cfg(test)]
mod tests;
mod timeline;

pub use check::check;
pub use contract::{BreakRule, Contract, InvalidField, ShiftPreferences};
pub use coverage::{GroupCoverage, coverage};
pub use files::{read_agents, read_requirements, read_shifts, write_shifts};
pub use problem::{Requirement, ScheduleAgent, ScheduleProblem, Shift, ShiftBreak};
pub use rules::{ScheduleConflict, ScheduleError, ScheduleRule, ScheduleViolation};
pub use solve::{SolveOptions, solve};
