//! Settings as JSON: what the API takes and shows, and what files say. A queue's, and all their parts that routing keeps as people
//! write them, are routing's own types; here is what it keeps in another form. What is left out has routing's defaults.

mod agent;
mod policy;
mod rules;
#[cfg(test)]
mod tests;

pub use agent::AgentBody;
pub use policy::{CalendarBody, ExceptionBody, HoursBody, PolicyBody, RoutingBody};
pub use rules::{ClassificationBody, PartBody, RuleBody, RulesBody, SelectorBody, TestBody};
