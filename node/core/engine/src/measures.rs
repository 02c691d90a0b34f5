//! Reports on conversations, in which every number has a list.
//!
//! The search index holds one row of facts per conversation, including the [results](routing::report::Results) that the
//! state recorded and counted in the interval KPIs. A [`Measure`] takes samples from each row. A number aggregates these
//! samples and its list shows them, so the two cannot disagree.
//!
//! A report scans the one column that has these rows, which `index/facts.rs` derives. `measures/metric.rs` has the one
//! function that gives a conversation its samples for a metric.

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
pub(crate) use self::facts::{BotFacts, Facts};
pub use self::handoff::HandoffReason;
pub use self::metric::{Measure, ReportMetric};
pub use self::risk::{ChurnRisk, RiskEvidence, RiskLevel, RiskReason, RiskSignal};
pub(crate) use self::risk::{RISK_WINDOW_MS, is_angry};
pub(crate) use self::tally::Tally;
pub use self::tally::{MeasureConversations, Measurement, Measurements};
