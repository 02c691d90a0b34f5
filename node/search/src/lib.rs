//! The search index, with tantivy and OpenSearch engines.
