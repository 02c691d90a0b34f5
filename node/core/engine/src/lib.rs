//! Runs the routing state machine on the Raft cluster and serves commands and queries.
//!
//! [`Engine`] commits commands and runs linearizable queries from any node. [`AppState`] adds authentication and access
//! control for routes and workers. The [`actors`] on each shard's leader make routing decisions and run side effects.
//! See `ARCHITECTURE.md` for the path of a message.
//!
//! The crate deliberately contains no product features, such as channels, webhooks or bots, and no listeners or routes.
//! Features plug in through [`Feature`], and the `server` crate assembles them into a node.
//!
//! # Example
//!
//! ```no_run
//! use engine::{Engine, query};
//! use routing::ids::TenantId;
//! use runtime::error::EngineError;
//!
//! async fn count_waiting(engine: &Engine, tenant: TenantId) -> Result<u64, EngineError> {
//!     let queues = engine.query(tenant, query::Queues).await?;
//!     Ok(queues.iter().map(|queue| queue.waiting).sum())
//! }
//! ```

pub mod access_log;
pub mod actors;
pub mod archive;
pub mod archiver;
pub mod counters;
pub mod engine;
pub mod executor;
pub mod feature;
pub mod feed;
pub mod feedback;
pub mod http;
pub mod index;
pub mod interactive;
pub mod measures;
pub mod message_text;
pub mod metadata;
pub mod moves;
pub mod placement;
pub mod query;
pub mod redaction;
pub mod replicas;
pub mod reports;
pub mod restore;
pub mod rpc;
#[cfg(test)]
mod samples;
pub mod secrets;
pub mod service;
pub mod shared_bucket;
pub mod sites;
pub mod store;
pub mod subscriptions;
pub mod traffic;

pub use self::service::{AppState, Reply};
pub use crate::engine::Engine;
pub use crate::feature::Feature;
