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
//! # Rules
//!
//! One subscription per tenant evaluates all rules (`rules/runner.rs`). It takes feed items from memory, and reads
//! storage only after a gap, so a message that matches no rule costs no query or command. Elapsed time needs no timers:
//! a paged scan collects the next deadlines from timestamps in the rows (`rules/deadlines.rs`). Business hours are
//! computed from the calendar's current settings at each scan (`node/core/policy/src/calendars/business_clock.rs`).
//!
//! A run is one command with rendered actions (`routing/src/platform/automation.rs`). The state holds a cursor, the
//! runs beyond it, and the ranges of the feed that rules produced. The first two make a run exactly once. The ranges
//! keep rules from triggering rules. A failed action is rolled back within the draft and recorded in the run's entry,
//! which also carries calls of webhooks to the ordinary delivery.
//!
//! # Bots
//!
//! A bot's whole response, including its flow state, is one `Command::ApplyTurn`. The state rejects it unless the
//! conversation still ends with the entry that the bot answered (`routing/src/conversation/turn.rs`). Language models
//! are called before a command is proposed, never while it is applied (`llm.rs`).
//!
//! A published bot is a member of no queue. Classification reserves a new conversation for it as the preferred agent,
//! so a handoff can stay in the same queue, and human agents take over if the reservation expires. The bot's sink
//! creates its agent, whichever way the resource was saved. The flow interpreter reads text and returns actions, and
//! knows no channel. It interprets replies with the rules in the `nlu` crate, because embeddings miss negation.
//!
//! The turns and actions of an AI agent (`bots/ai_agent.rs`) are one record per conversation, written before the
//! `ApplyTurn`. A turn can be repeated, but an action cannot, so it is claimed by compare-and-set before it is sent. A
//! new leader that finds a claim repeats the request only if the tool is idempotent.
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
