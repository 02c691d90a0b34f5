//! Keeps the search index current, and answers the queries that use it.
//!
//! The indexer follows the event feed of each local replica, and replaces the documents of the conversations and
//! contacts that changed. It works in batches and defers busy conversations. A query waits until the index covers the
//! feed position at its read barrier. An index that is missing, or does not fit the feed, is rebuilt in the background.
//!
//! Lists and counts of unresolved conversations usually bypass the index, and are matched in memory.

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
