//! Keeps the search index current, and answers the queries that use it.
//!
//! The indexer follows the event feed of each local replica, and replaces the documents of the conversations and
//! contacts that changed. It works in batches and defers busy conversations. A query waits until the index covers the
//! feed position at its read barrier. An index that is missing, or does not fit the feed, is rebuilt in the background.
//!
//! The indexer keeps its durable position behind the conversations that it defers. Permissions are part of a query's
//! filter, and each hit is checked again against the replica. A small row per closed conversation stays out of the
//! archive and records who may see its contact (`ContactVisibility`), so contacts never need a segment.
//!
//! # Lists and views
//!
//! Lists and counts of unresolved conversations bypass the index (`index/lists.rs`). Saved views are filters in the
//! replicated state. A view's conditions become a search filter (`index/conditions.rs`), which both the index and
//! the lists in memory apply.

mod answer;
mod batch;
mod conditions;
mod conversations;
mod counts;
mod documents;
mod facts;
mod filter;
mod gaps;
mod hits;
mod indexer;
mod insights;
mod lists;
mod memory;
mod paging;
mod pending;
mod properties;
mod rebuild;
mod reports;
mod retention;
mod source;
mod tracker;
mod writer;

pub use self::indexer::Indexer;
pub use self::source::ReplicaSource;
