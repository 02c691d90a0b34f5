//! Customer service automation: rules, bots and language model assistance.
//!
//! - [`rules`] runs automation rules and macros, and receives events from other systems.
//! - [`bots`] answers customers with flows or webhooks, and hands off to human agents.
//! - [`llm`] uses a language model to classify, summarize, tag and translate conversations.
//!
//! # Example
//!
//! A node installs [`AutomationFeature`] and mounts its routes:
//!
//! ```
//! use automation::AutomationFeature;
//! use axum::http::Extensions;
//! use engine::Feature;
//!
//! let mut extensions = Extensions::new();
//! AutomationFeature.install(&mut extensions);
//!
//! let routes = AutomationFeature.public_routes();
//! ```
//!
//! # Scope
//!
//! This crate does not run language models. It calls an OpenAI-compatible API. The `policy` crate defines and validates
//! flows, bots and articles, and the `routing` crate applies a bot's actions to the conversation.

pub mod admin_routes;
pub mod bots;
mod completions;
mod feature;
pub mod llm;
pub mod routes;
pub mod rules;
#[cfg(test)]
mod tests;

pub use self::feature::AutomationFeature;
