//! The JSON representations of routing settings, shared by the API and tenant files.
//!
//! This module covers the settings that the `routing` crate stores in a different form. Others, such as queue settings,
//! use that crate's types directly. Omitted fields take its defaults.

mod agent;
mod policy;
mod rules;
#[cfg(test)]
mod tests;

pub use agent::AgentBody;
pub use policy::{CalendarBody, ExceptionBody, HoursBody, PolicyBody, RoutingBody};
pub use rules::{ClassificationBody, PartBody, RuleBody, RulesBody, SelectorBody, TestBody};
