//! Reports on conversations, in which every number has a list.
//!
//! The search index holds one row of facts per conversation. A [`Measure`] gives each row a value or leaves it out. A
//! number aggregates these values and its list shows them, so the two cannot disagree.
//!
//! A report scans the one column that has these rows, which `index/facts.rs` derives. `measures/metric.rs` has the one
//! function that gives a conversation its value for a metric.

mod cancellation;
mod context;
mod facts;
mod handoff;
mod metric;
mod risk;
mod tally;

pub(crate) use self::cancellation::mentions_cancellation;
pub(crate) use self::context::Context;
pub use self::context::{CostRates, Selection};
pub(crate) use self::facts::{BotFacts, Facts, Wait};
pub use self::handoff::HandoffReason;
pub use self::metric::{Measure, ReportMetric};
pub use self::risk::{ChurnRisk, RiskEvidence, RiskLevel, RiskReason, RiskSignal};
pub(crate) use self::risk::{RISK_WINDOW_MS, is_angry};
pub(crate) use self::tally::Tally;
pub use self::tally::{MeasureConversations, Measurement, Measurements};
