//! AI agents: bots whose replies come from a language model.
//!
//! The model is not trusted, because customers, articles and tool results can all influence it. It only proposes steps
//! (`prompt`), and the server checks each one (`reasoning`):
//!
//! - An answer must cite sources that the model was given, and take its links and numbers from them (`grounding`).
//! - The server fills in whose data a tool touches, from verified details only (`identity`).
//! - An action runs only after the customer or an agent agrees, and is claimed in the log first (`actions`).
//!
//! `conversation` connects these to the bot runtime, and `bench` runs them without a conversation.

mod actions;
mod bench;
mod budget;
mod conversation;
mod grounding;
mod identity;
mod mcp;
mod prompt;
mod reasoning;
mod routes;
mod summary;
#[cfg(test)]
mod tests;
mod texts;
mod tools;
mod trace;

pub(crate) use self::bench::routes as admin_routes;
pub(super) use self::conversation::{release, take_turn};
pub(crate) use self::routes::{export_traces, routes as public_routes};
