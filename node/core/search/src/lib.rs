//! The search index, with tantivy and OpenSearch engines.
//!
//! The index holds one document per conversation and one per contact. It is derived data: it returns only IDs and
//! the facts for reports, and it can be rebuilt at any time.
//!
//! [`open`] returns the configured [`SearchIndex`], and [`TantivyIndex::in_memory`] returns
//! one for tests. Use [`text`] to parse what people type and to highlight the results.
//!
//! Documents and queries are reduced to the same records and conditions for both engines, which only translate them.
//!
//! The embedded engine commits without fsync and writes periodic checkpoints (`embedded/directory.rs`). A
//! checkpoint can be copied to another node as files (`embedded/checkpoint.rs`).

#[cfg(test)]
mod conformance;
pub mod document;
mod embedded;
mod error;
mod index;
mod opensearch;
mod plan;
pub mod query;
mod record;
#[cfg(test)]
mod samples;
pub mod text;

use std::sync::Arc;

use runtime::config::NodeConfig;

pub use self::document::{Change, ContactDocument, ConversationDocument, Position};
pub use self::embedded::{Checkpoint, IndexFile, Manifest, StagedIndex, TantivyIndex, VerifiedIndex};
pub use self::error::SearchError;
pub use self::index::{FactsVisitor, SearchIndex};
pub use self::opensearch::OpenSearchIndex;
pub use self::plan::{cursor_position, paginate};
pub use self::query::{
    ContactQuery, ConversationQuery, Direction, Filter, NO_DEADLINE_MS, Page, Query, Sort, SortKey, TimeField,
};
pub use self::text::TextQuery;

/// Returns the engine that the `[search]` settings select. It neither connects to a server nor opens an index.
///
/// # Errors
/// Returns an error if the OpenSearch client cannot be created, for example because its CA file is invalid.
pub fn open(config: &NodeConfig, cluster_id: &str) -> Result<Arc<dyn SearchIndex>, SearchError> {
    if config.search.opensearch_url.is_some() {
        Ok(Arc::new(OpenSearchIndex::new(&config.search, cluster_id)?))
    } else {
        let engine = TantivyIndex::new(config.node.data_dir.join("search"));
        Ok(Arc::new(engine.with_key(config.storage_key.clone())))
    }
}
