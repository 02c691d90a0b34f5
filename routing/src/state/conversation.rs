//! Commands that move a conversation through its lifecycle, from its start to its eviction.

pub(super) mod admission;
pub(super) mod admission_preview;
pub(super) mod assignment;
pub(super) mod asynchronous;
pub(super) mod close;
#[cfg(test)]
mod continuation_tests;
pub(super) mod deferred_admission;
pub(super) mod escalate;
pub(super) mod eviction;
pub(super) mod fast_path;
pub(super) mod idle;
pub(super) mod merge;
pub(super) mod message;
pub(super) mod offer;
pub(super) mod ownership;
pub(super) mod participants;
pub(super) mod rating;
pub(super) mod relax;
pub(super) mod reopening;
pub(super) mod reroute;
pub(super) mod response;
pub(super) mod resume;
pub(super) mod sla;
pub(super) mod snooze;
pub(super) mod start;
pub(super) mod status;
pub(super) mod ticket;
pub(super) mod transfer;
pub(super) mod transfer_exclusion;
mod unread;
pub(super) mod update;
