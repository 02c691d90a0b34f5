//! Reports on conversations: their layout and wording, CSV export, and delivery by email. Also topics, content gaps and
//! churn risk.
//!
//! [`engine::measures`] computes the numbers and their lists. The KPIs per 15-minute interval are served by the `api`
//! crate.

mod email;
mod export;
mod feature;
mod insights;
mod labels;
mod layout;
mod model;
mod params;
mod period;
mod routes;
mod schedule;
mod summary;
#[cfg(test)]
mod tests;
mod workload;

pub use self::feature::ReportsFeature;
