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
//!
//! # History
//!
//! Memory and Raft hold open work. Closed work moves to immutable objects, and the search index is derived from both.
//! `apply` never waits for the archive, the index or a sink, and no read holds the state's lock while it walks history.
//! `docs/concepts/history.md` describes the same for operators.
//!
//! 1. **Eviction.** A closed conversation leaves the state, by default a minute after its last change
//!    (`routing/src/state/conversation/eviction.rs`). Its rows stay in the row store.
//! 2. **Sealing.** The leader writes those rows to a segment in the archive (`archiver.rs`).
//! 3. **Restoring.** A command that needs an evicted conversation brings it back (`restore.rs`). It then accepts every
//!    command and writes ordinary rows, the **overlay**, which take precedence over its block until it is sealed again.
//!
//! Read conversations only through `query/stored.rs`, which merges the block and the overlay and applies redactions.
//!
//! # Design notes
//!
//! Each topic is described at the top of its file.
//!
//! | Topic | Files |
//! |---|---|
//! | Actors, sinks and their failures | `actors.rs` |
//! | Authentication and authorization | `service.rs` |
//! | Records | `service/records.rs` |
//! | Erasure and encryption | `store.rs` |
//! | Search, lists and views | `index.rs` |
//! | Delivering messages to sockets | `subscriptions.rs` |
//! | Pushing changes to staff | `watch.rs` |
//! | The numbers of reports | `measures.rs`, `reports.rs` |
//! | Placement, new shards and tenant load | `placement.rs`, `engine/growth.rs`, `traffic.rs` |
//! | Moving a tenant | `moves.rs` |
//! | Timelines after a restore or the promotion of a site | `sites.rs` |

pub mod access_log;
pub mod actors;
pub mod archive;
pub mod archiver;
pub mod authorship;
pub mod counters;
pub mod engine;
pub mod executor;
pub mod feature;
mod feature_history;
pub mod feed;
pub mod feedback;
pub mod freshness;
pub mod http;
pub mod index;
pub mod interactive;
pub mod measures;
pub mod message_text;
pub mod metadata;
pub mod moves;
pub mod notifications;
pub mod placement;
pub mod query;
pub mod redaction;
pub mod repeated_erasures;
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
pub mod watch;

pub use self::service::{AppState, Reply};
pub use crate::engine::Engine;
pub use crate::feature::Feature;
