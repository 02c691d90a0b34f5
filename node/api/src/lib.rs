//! The REST API for conversations, agents, customers, reports and administration, and the OpenAPI document of all features.
//!
//! A handler authenticates the caller, checks access with [`protocol::access`], and runs one command or a few linearizable queries.

pub mod admin;
pub mod conversations;
pub mod customers;
pub mod erasure;
mod feature;
pub mod handling;
pub mod health;
pub mod me;
pub mod mentions;
pub mod messages;
pub mod model;
pub mod openapi;
pub mod participants;
pub mod policy_versions;
pub mod reports;
pub mod resources;
pub mod router;
pub mod search;
pub mod snooze;
pub mod tags;

pub use self::feature::ApiFeature;
