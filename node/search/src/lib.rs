//! The search index, with tantivy and OpenSearch engines.
//!
//! The index holds one document per conversation and one per contact. It is derived data: it returns only IDs, and it
//! can be rebuilt at any time. Use [`SearchIndex`] to write and query it, and [`text`] to parse what people type and to
//! highlight the results.
//!
//! `search::open(&config.search, &data_dir, &cluster_id)` returns the configured engine as an `Arc<dyn SearchIndex>`,
//! and `TantivyIndex::in_memory()` returns one for tests.

pub mod document;
mod error;
mod index;
pub mod query;
pub mod text;

pub use self::document::{Change, ContactDocument, ConversationDocument, Position};
pub use self::error::SearchError;
pub use self::index::SearchIndex;
pub use self::query::{ContactQuery, ConversationQuery, Direction, Filter, Page, Query, Sort, SortKey, TimeField};
pub use self::text::TextQuery;
