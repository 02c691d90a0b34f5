//! The routing state as a replicated state machine: its log encoding and its tables in the key-value store.
//!
//! # Erasure
//!
//! Erasure destroys keys. Messages, contact data and files are encrypted (`store/tables.rs`) with keys derived from
//! seeds in the state (`routing/src/platform/keys.rs`), and an erasure drops every seed that leads to the key. Old
//! seeds remain in logs and snapshots, so each replica replaces both twice per `cluster.erasure_deadline_s`, one day by
//! default (`cluster/src/shards/maintenance/compaction.rs`).
//!
//! - A conversation's ID ends with its retention rule, so a whole period is purged at the cost of one conversation.
//! - Each message has its own key, so a redaction destroys one key and stores a replacement row (`query/stored.rs`).
//! - The leader deletes the files of erased conversations afterward (`node/features/files/src/erased.rs`).
//! - Segments are rewritten and the index is purged within the same deadline, because a block holds redacted text under
//!   the conversation's key and no erasable key protects the index.
//! - The state refuses all of this for data under a legal hold (`routing/src/platform/holds.rs`).
//!
//! # Commands and secrets
//!
//! The proposer encrypts a command with the tenant's log key, unless it is a setting or a routing decision
//! (`store/log_encryption.rs`). A command that cannot be decrypted is rejected, and does not stop the replica.
//!
//! Secrets are sealed before they are proposed (`node/core/runtime/src/encryption.rs`). Expressions see only
//! placeholders (`node/core/runtime/src/template_secrets.rs`).

pub mod appearances;
pub mod applied_events;
pub mod block;
pub mod journal;
pub mod log_codec;
pub mod log_encryption;
pub mod move_steps;
pub mod provided_details;
pub mod report_rows;
pub mod state_machine;
pub mod tables;
pub mod tenant_filter;
pub mod tenant_rows;

#[cfg(test)]
mod row_store_tests;
