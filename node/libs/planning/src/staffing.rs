//! Finds the agents required for a demand, and predicts the service of a schedule, by simulating the production router.
//!
//! [`plan`] cannot afford to simulate every candidate staffing of every interval. It searches on a queueing
//! approximation, and corrects that approximation until it agrees with the router at several representative load
//! levels. [`evaluate`] uses no approximation: it runs the router through the whole period several times.
//!
//! ```text
//! policy, agents, demand ─► model ─► approximation ─► staff of every interval
//!                                      │       ▲
//!                staff of a load level ▼       │ calibration
//!                                      simulator
//! ```
//!
//! # Example
//!
//! ```
//! use planning::Control;
//! use planning::staffing::{ContactCenter, StaffingOptions, plan, read_demand};
//!
//! let csv = "start,queue,channel,contacts,handle_seconds\n2027-01-04 09:00,support,voice,100,180";
//! let demand = read_demand(csv, &jiff::tz::TimeZone::UTC)?;
//! let options = StaffingOptions { sample_size: 1_000, ..StaffingOptions::default() };
//! let plan = plan(&ContactCenter::dedicated(&demand, 1), &demand, &options, &Control::default())?;
//! // 100 calls of three minutes in half an hour keep ten agents busy.
//! assert!(plan.intervals[0].required > 10);
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```
//!
//! # Out of scope
//!
//! Transfers, redials, declined offers and bots are not simulated. Handle times do not depend on the agent or on the
//! number of simultaneous chats.

mod approximation;
mod backlog;
mod calibration;
mod classes;
mod evaluation;
mod files;
mod forecasts;
mod groups;
mod input;
mod model;
mod output;
mod parallel;
mod requirements;
mod shrinkage;
mod simulator;
#[cfg(test)]
mod tests;
mod validation;

pub use evaluation::evaluate;
pub use files::{read_demand, write_requirements, write_summary};
pub use input::{
    ContactCenter, Demand, DemandSeries, DemandShare, DutyPeriod, QueueStaffingOptions, StaffingGoals, StaffingOptions,
    VolumeUncertainty, WhatIf,
};
pub use output::{
    PredictedService, QueueEvaluation, QueueStaffing, RateEstimate, ScheduleEvaluation, SkillGroupStaffing,
    StaffingError, StaffingInterval, StaffingPlan, StaffingWarning, StaffingWarningKind,
};
pub use requirements::plan;
