//! Hosts the routing state machine on the cluster and serves commands and queries. It knows no feature.
//!
//! Features plug in through [`Feature`] and use the services in [`AppState`]. See `ARCHITECTURE.md` for the path of a message.

pub mod access_log;
pub mod actors;
pub mod counters;
pub mod engine;
pub mod executor;
pub mod feature;
pub mod feed;
pub mod feedback;
pub mod http;
pub mod metadata;
pub mod placement;
pub mod query;
pub mod replicas;
pub mod reports;
pub mod rpc;
pub mod service;
pub mod store;
pub mod subscriptions;

pub use self::service::{AppState, Reply};
pub use crate::engine::Engine;
pub use crate::feature::Feature;
