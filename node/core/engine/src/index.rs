//! Keeps the search index current, and answers the queries that use it.
//!
//! The indexer follows the applied events of each local replica, and replaces the documents of the conversations and
//! contacts that changed. It works in batches, and defers an open conversation until it closes or goes quiet
//! (`index/pending.rs`). Meanwhile it keeps the conversation's tokens in memory. A search or report waits until the
//! deferred conversations that it can match are indexed up to the feed position at its read barrier (`index/probe.rs`).
//! An index that is missing, or does not fit the feed, is rebuilt in the background. The rebuild pauses after the open
//! conversations while the node tries to copy another replica's files (`index/checkpoints.rs`). A copy replaces it, and
//! continues from the feed like an index after a restart.
//!
//! The indexer keeps its durable position behind the conversations that it defers. Permissions are part of a query's
//! filter, and each hit is checked again against the replica. A small row per closed conversation stays out of the
//! archive and records who may see its contact (`ContactVisibility`), so contacts never need a segment.
//!
//! # Lists and views
//!
//! A list takes the conversations that are not closed from memory (`index/lists.rs`), and only closed ones from the
//! index. Saved views are filters in the replicated state. A view's conditions become a search filter
//! (`index/conditions.rs`), which both the index and the lists in memory apply.

mod answer;
mod batch;
pub(crate) mod checkpoints;
mod conditions;
mod conversations;
mod counts;
mod documents;
mod exclusion;
mod facts;
mod filter;
mod gaps;
mod hits;
mod indexer;
mod insights;
mod leases;
mod lists;
mod memory;
mod paging;
mod pending;
mod probe;
mod properties;
mod rankings;
mod rebuild;
mod reports;
mod retention;
mod source;
#[cfg(test)]
mod tests;
mod tokens;
mod tracker;
mod writer;

pub use self::checkpoints::Offer;
pub use self::exclusion::RatingExclusion;
pub use self::indexer::Indexer;
pub use self::source::ReplicaSource;
