//! The node: ties routing and cluster together and faces the world.
//!
//! ```text
//!   sockets ── gateway ─┐                         ┌─ shard_host: routing's state as a cluster state machine
//!   HTTP ───── api ─────┼── engine ── cluster ────┤
//!   CLI ────── admin ───┘     │                   └─ directory: tenants, keys, nodes (shard 0)
//!                             └── actors (on a shard's leader): queue managers, conversations, agents
//! ```
//!
//! [`engine::Engine`] is all that a face may use: commands in, queries out. [`gateway::hub::Hub`] is where a socket
//! learns what happens. Absent on purpose: any decision of who gets what (that is `routing`), any knowledge of Raft
//! (that is `cluster`).

pub mod actors;
pub mod api;
pub mod articles;
pub mod auth;
pub mod bots;
pub mod cache;
pub mod calls;
pub mod certificate;
pub mod channels;
pub mod classified;
pub mod config;
pub mod customers;
pub mod directory;
pub mod doors;
pub mod engine;
pub mod error;
pub mod feed;
pub mod feedback;
pub mod files;
pub mod gateway;
pub mod limits;
pub mod log_format;
pub mod logging;
pub mod login;
pub mod looks;
pub mod metrics;
pub mod models;
pub mod next_format;
mod one_at_a_time;
pub mod origins;
pub mod placement;
pub mod query;
pub mod rates;
pub mod refusal;
pub mod reload;
pub mod replicas;
pub mod reports;
pub mod requests;
pub mod rosters;
pub mod s3;
pub mod scim;
pub mod server;
pub mod shard_host;
pub mod stored;
pub mod systems;
pub mod tally;
pub mod telephone;
pub mod tenant_alone;
pub mod traces;
pub mod wall_clock;
pub mod webhooks;
pub mod websocket;
pub mod workers;
