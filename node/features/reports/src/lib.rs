//! The home of reports: their routes, parameters, layout and wording, CSV export, and delivery by email.
//!
//! The crate has two node features:
//!
//! - [`KpiFeature`] serves the KPIs of queues and agents per 15-minute interval, the wallboard, and simulations of past
//!   traffic. Every build has it, because benchmarks measure it.
//! - `ReportsFeature` serves reports on conversations, topics, content gaps and churn risk, and sends scheduled reports.
//!   It needs the Cargo feature `full`, because it depends on email and on the knowledge base.
//!
//! # What lives elsewhere
//!
//! | Where | What | Why |
//! |---|---|---|
//! | [`routing::report`], and `report` in [`routing::state`] | The counters per interval, and their formulas | They are replicated state. |
//! | [`engine::reports`] | Stored and archived KPI rows, and their sums | Queries read them on a replica. Their types are part of the data format and the peer format. |
//! | [`engine::measures`] | The facts of each conversation, and the numbers and lists computed from them | They are stored in the search index, and queries read them there. |
//! | [`policy::resources`] | Report schedules, with the kinds and dimensions of reports | They are stored as resources. |
//! | `replay` | The simulator | The command line and the load generator run it without a node. |
//! | `analytics` | The export of raw facts to a data warehouse | It is a separate feature, which presents no report. |
//!
//! # Insights
//!
//! Insights store nothing, so they need no backup or erasure of their own. Topics and content gaps sample the facts by
//! a hash of the ID, read each conversation's first messages, and cluster them on one thread (`insights/questions.rs`).
//! Churn risk is a sum of points over a contact's facts (`node/core/engine/src/measures/risk.rs`).

mod calendar;
#[cfg(feature = "full")]
mod email;
#[cfg(feature = "full")]
mod exclusion;
#[cfg(feature = "full")]
mod export;
#[cfg(feature = "full")]
mod feature;
mod goal;
#[cfg(feature = "full")]
mod insights;
pub mod kpis;
#[cfg(feature = "full")]
mod labels;
#[cfg(feature = "full")]
mod layout;
#[cfg(feature = "full")]
mod model;
#[cfg(feature = "full")]
mod params;
#[cfg(feature = "full")]
mod period;
#[cfg(feature = "full")]
mod routes;
#[cfg(feature = "full")]
mod schedule;
#[cfg(feature = "full")]
mod summary;
#[cfg(all(test, feature = "full"))]
mod tests;
#[cfg(feature = "full")]
mod usage;
#[cfg(feature = "full")]
mod workload;

#[cfg(feature = "full")]
pub use self::feature::ReportsFeature;
pub use self::kpis::KpiFeature;
