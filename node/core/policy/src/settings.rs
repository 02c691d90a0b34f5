//! The JSON representations of routing settings, shared by the API and tenant files.
//!
//! This module defines types only where the JSON differs from the form that the `routing` crate stores. Other settings,
//! such as queues, use that crate's types directly. Omitted fields take the `routing` crate's defaults.

mod agent;
mod policy;
mod rules;
#[cfg(test)]
mod tests;

pub use agent::AgentBody;
pub use policy::{CalendarBody, ExceptionBody, HoursBody, PolicyBody, RoutingBody};
pub use rules::{ClassificationBody, PartBody, RuleBody, RulesBody, SelectorBody, TestBody};
