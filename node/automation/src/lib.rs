//! Bots and flows, language models, and the knowledge base.

pub mod admin_routes;
pub mod bots;
mod feature;
pub mod knowledge_base;
pub mod llm;
pub mod routes;
#[cfg(test)]
mod tests;

pub use self::feature::AutomationFeature;
