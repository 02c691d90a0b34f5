//! Replicates a state machine across nodes with sharded Raft. Commands are opaque bytes.
//!
//! A **shard** is one Raft group. Each entry of its log is a batch of commands with one timestamp from the leader. An
//! entry is committed once a quorum of voters has synced it to disk. Every **replica** then applies it, in order, to a
//! [`state_machine::StateMachine`] that the application provides.
//!
//! A state machine can also emit **rows**, which are key-value pairs for data that should not stay in memory. They go
//! to the node's **row store**. Each replica periodically writes its state to a checksummed **snapshot** file, after
//! which older log entries can be purged.
//!
//! ```text
//!   propose(bytes) ──► proposer ──► raft (openraft) ──► log engine ──► fdatasync ──► quorum ──► apply ──► reply
//!                       batches         │                                                        │
//!                                       └── transport: links between nodes, mutual TLS           └── row store
//! ```
//!
//! # Example
//!
//! This function increments a replicated counter on a running node. See [`shards::Shards`] for how to implement the
//! state machine and start the node.
//!
//! ```
//! use std::time::Duration;
//!
//! use bytes::Bytes;
//! use cluster::error::ProposeError;
//! use cluster::shards::{Lane, Shards};
//! use cluster::state_machine::ShardId;
//!
//! async fn increment(shards: &Shards) -> Result<Bytes, ProposeError> {
//!     let command = Bytes::from("increment");
//!     // Completes when a quorum has the command on disk and the leader has applied it.
//!     let applied = shards.propose(ShardId(1), 0, Lane::Client, command, Duration::from_secs(10)).await?;
//!     Ok(applied.reply)
//! }
//! ```
//!
//! # Design notes
//!
//! Each topic is described at the top of its file.
//!
//! | Topic | Files |
//! |---|---|
//! | Threads | `commit_thread.rs`, `socket_threads.rs` |
//! | Batching and forwarding of commands | `proposer.rs`, `shards/bundles.rs` |
//! | Reads and time | `shards/read_index.rs`, `clock.rs` |
//! | Failover | `shards/failover.rs`, `shards/maintenance/failure_detector.rs`, `raft.rs` |
//! | Snapshots and catch-up | `storage/snapshot.rs`, `raft/network/transfer.rs`, `raft/followers.rs`, `log_retention.rs` |
//! | Failed writes and missing files | `storage.rs` |
//! | Encryption at rest | `storage/encryption.rs` |
//! | Repair of damaged replicas | `shards/maintenance/repair.rs`, `raft/abstention.rs`, `shards/maintenance/scrub.rs` |
//! | Diverged replicas | `shards/maintenance/consistency_check.rs`, `shards/maintenance/resync.rs` |
//! | Placement of replicas | `shards/maintenance/placement.rs` |
//! | Standby sites | `sites.rs` |
//! | Formats and rolling upgrades | `format.rs`, `version.rs` |
//!
//! # Non-goals
//!
//! - The crate knows nothing about conversations, tenants or routing.
//! - There are no lease reads. Reads use ReadIndex, which makes it safe to drop a dead leader's lease early.
//! - No write is acknowledged before it is on disk.
//! - No type of `openraft`, `raft-log` or `sled` appears in a public signature.

#[cfg(not(tokio_unstable))]
compile_error!("build with --cfg tokio_unstable: .cargo/config.toml sets it for the whole workspace");

pub mod backup;
mod clock;
pub mod codec;
mod commit_thread;
pub mod config;
mod data_dir;
pub mod descriptors;
pub mod environment;
pub mod error;
pub mod failpoints;
pub mod format;
#[cfg(feature = "fuzz")]
pub mod fuzz;
pub mod handover;
mod identity;
mod known_bugs;
pub mod limits;
pub mod load;
pub mod log_archive;
mod log_retention;
mod membership;
pub mod ports;
pub mod private;
mod proposer;
mod raft;
mod read_rounds;
pub mod recovery;
pub mod scheduling;
pub mod serde_types;
mod shard;
pub mod shards;
mod simulation;
pub mod sites;
pub mod socket_threads;
pub mod state_machine;
pub mod status;
pub mod storage;
pub mod task;
pub mod ticks;
pub mod transport;
pub mod version;
