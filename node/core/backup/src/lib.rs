//! The layout of a backup location, the continuous archiving of the Raft log, and point-in-time restore.
//!
//! | Path in the location | Written by | Module |
//! |---|---|---|
//! | `shard-N/` | `kaiwa backup create` | [`store`] |
//! | `archive/` | `kaiwa backup create` and the nodes | [`objects`] |
//! | `log/` | The nodes | [`log`] |
//! | `deleted-attachments/` | The nodes | [`deleted`] |
//!
//! Nodes only add to a location. `kaiwa backup prune` is the only thing that deletes from it.

pub mod deleted;
mod destination;
pub mod encryption;
pub mod error;
pub mod inventory;
pub mod log;
pub mod objects;
pub mod progress;
pub mod replay;
pub mod shipper;
pub mod store;
pub mod window;
