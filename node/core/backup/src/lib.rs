//! The layout of a backup location, the continuous archiving of the Raft log, and point-in-time restore.
//!
//! | Path in the location | Written by | Module |
//! |---|---|---|
//! | `shard-N/` | `kaiwa backup create` | [`store`] |
//! | `archive/` | `kaiwa backup create` and the nodes | [`objects`] |
//! | `search/` | `kaiwa backup create` | [`index_files`] |
//! | `log/` | The nodes | [`log`] |
//! | `deleted-attachments/` | The nodes | [`deleted`] |
//! | `backup-key` | `kaiwa backup create` and the nodes | [`location_key`] |
//!
//! Nodes only add to a location. `kaiwa backup prune` is the only thing that deletes from it.
//!
//! # Log archiving
//!
//! A shard's leader uploads its committed entries, followed by a small head file (`shipper.rs`). Every replica holds
//! its log up to the head, within limits for disk space and erasure. A read barrier advances the covered time of an
//! idle shard without a log entry. New archive objects are copied before the entries that name them, and objects and
//! attachments before they are deleted (`deleted.rs`).
//!
//! # Point-in-time restore
//!
//! A restore plans from file names (`window.rs`), applies the entries offline to the ordinary state machines, and
//! writes a snapshot (`cluster/src/log_archive.rs`). All shards stop at the same log time. A time within a move's
//! pause, or at which clock skew splits a move or deletion, is refused (`replay.rs`).
//!
//! A restore also reads what the location knows about later times (`later.rs`), and repeats the erasures that it finds.
//!
//! A **timeline** is a cluster ID and a site epoch. It is in every backup's header and every log file's checksum, so
//! diverged histories cannot be combined.

pub mod deleted;
mod destination;
pub mod encryption;
pub mod error;
pub mod index_files;
pub mod inventory;
pub mod later;
pub mod location_key;
pub mod log;
pub mod objects;
pub mod progress;
pub mod replay;
pub mod shipper;
pub mod store;
pub mod window;
