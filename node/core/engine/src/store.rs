//! The routing state as a replicated state machine: its log encoding and its tables in the key-value store.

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
